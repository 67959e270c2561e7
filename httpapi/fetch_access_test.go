package httpapi_test

import (
	"strings"
	"testing"

	"mainstem/httpapi"
	"mainstem/httpapi/forwarded"
)

func (g *testGroup) withKey(scopes, streams string) *testGroup {
	authenticator, key := authenticatorWith(g.T, strings.Fields(scopes), streams)
	return g.through(httpapi.Config{Authenticator: authenticator}, "Authorization", key)
}

func TestFetchPermissions(t *testing.T) {
	for config, ofWakeReader := range map[string]int{fetchGroup: 403, wakeGroup: 200, protectedGroup: 403} {
		withGroup(t, config, func(g *testGroup) {
			g.write("a", "0")
			g.withKey("subscribe read", "*").fetch("w").has("a 0-1 [0]")
			g.withKey("subscribe", "*").fetch("w").has("a 0-1 offset")
			g.withKey("subscribe read", "a").fetch("w").want(g, 403)
			g.withKey("read append create delete", "*").fetch("w").want(g, 403)
			got := g.withKey("read", "wakes/*").fetch("w")
			got.want(g, ofWakeReader)
			g.equal(strings.Contains(got.text(), `"messages"`), false)
			do(g.s, "DELETE", groupPath, "").want(g, 204)
			g.withKey("subscribe read", "**").fetch("w").want(g, 403)
			g.withKey("admin", "**").fetch("w").want(g, 404)
		})
	}
}

func TestOnlyTheCreationOfASubscriptionCanRequireSubscribe(t *testing.T) {
	for config, ofReader := range map[string]int{wakeGroup: 409, protectedGroup: 403} { // 409: nothing is pending
		withGroup(t, config, func(g *testGroup) {
			do(g.s, "PUT", groupPath, wakeGroup).want(g, 200)
			do(g.s, "PUT", groupPath, protectedGroup).want(g, 200)
			g.withKey("read", "**").post("claim", `{"worker":"w"}`).want(g, ofReader)
			g.withKey("read subscribe", "**").post("claim", `{"worker":"w"}`).want(g, 409)
			g.withKey("admin", "**").post("claim", `{"worker":"w"}`).want(g, 409)
		})
	}
}

func TestFetchInlinesOnlyWhatTheNodeHasAuthorised(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		const inline, byOffset = "a 0-1 [0]", "a 0-1 offset"
		g.write("a", "0")
		g.through(httpapi.Config{}).fetch("w").has(byOffset)
		keys, key := authenticatorWith(g.T, []string{"subscribe", "read"}, "*")
		for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"} {
			for setting, want := range map[bool]string{false: byOffset, true: inline} {
				proxied := g.through(httpapi.Config{Authenticator: keys, InlineMessages: setting}, "Authorization", key, name, "192.0.2.1")
				proxied.fetch("w").has(want)
				proxied.s = forwarded.New(forwarded.Config{}).Handler(proxied.s) // removes the header
				proxied.fetch("w").has(want)
			}
		}
		for _, admin := range []string{"", "true"} {
			service := (&fakeAuthService{admin: admin}).authenticator(g.T, "X-Admin")
			g.through(httpapi.Config{Authenticator: service, InlineMessages: true}, "Cookie", "session=alice").fetch("w").has(byOffset)
		}
	})
}

func TestFetchKeepsAStreamOfBackendsFromUsers(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"users/ann/**"}`, func(g *testGroup) {
		g.write(backendStream, "0")
		g.write("users/ann/log", "0")
		authenticator, _ := loginProvider(g.T)
		ann := g.through(httpapi.Config{Authenticator: authenticator, InlineMessages: true},
			bearerOf(g.T, map[string]any{"sub": "ann", "streams": "users/ann/**", "scopes": "read subscribe"})...)
		ann.fetch("w", `"max_streams":2`).has(backendStream+" 0-1 offset", "users/ann/log 0-1 [0]")
	})
}

func TestFetchErrorsAreShownOnlyToReaders(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		g.fetch("w", acks(g.fetch("w").has("a 0-1 [0]").failedAt(0))).has()
		g.equal(g.withKey("subscribe read", "*").stuck("error"), "[no address]")
		g.equal(g.withKey("admin", "**").stuck("error"), "[no address]")
		g.equal(g.through(httpapi.Config{}).stuck("error"), "[no address]")
		g.equal(g.withKey("subscribe", "*").stuck("error"), "[<nil>]")
		g.equal(g.through(httpapi.Config{}, "Via", "proxy").stuck("error"), "[<nil>]")
	})
}
