package httpapi_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi"
)

func (g *testGroup) withKey(scopes, streams string) *testGroup {
	authenticator, key := authenticatorWith(g.T, strings.Fields(scopes), streams)
	return g.through(httpapi.Config{Authenticator: authenticator}, "Authorization", key)
}

func TestFetchPermissions(t *testing.T) {
	for _, config := range []string{fetchGroup, wakeGroup} {
		withGroup(t, config, func(g *testGroup) {
			g.write("a", "0")
			g.withKey("subscribe read", "*").fetch("w").has("a 0-1 [0]")
			g.withKey("subscribe", "*").fetch("w").has("a 0-1 offset")
			g.withKey("subscribe read", "a").fetch("w").want(g, 403)
			g.withKey("read append create delete", "*").fetch("w").want(g, 403)
			g.withKey("read", "wakes/*").fetch("w").want(g, 403)
			do(g.s, "DELETE", groupPath, "").want(g, 204)
			g.withKey("subscribe read", "**").fetch("w").want(g, 403)
			g.withKey("admin", "**").fetch("w").want(g, 404)
		})
	}
}

func TestAClaimNeedsSubscribe(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		do(g.s, "PUT", groupPath, wakeGroup).want(g, 200)
		g.withKey("read", "**").post("claim", `{"worker":"w"}`).want(g, 403)
		g.withKey("subscribe", "*").post("claim", `{"worker":"w"}`).want(g, 409) // Nothing is pending.
		g.withKey("admin", "**").post("claim", `{"worker":"w"}`).want(g, 409)
		service := (&fakeAuthService{}).authenticator(g.T, "X-Admin")
		g.through(httpapi.Config{Authenticator: service}, "Cookie", "session=alice").post("claim", `{"worker":"w"}`).want(g, 403)
	})
}

func TestWorkersWithoutAPatternNeedSubscribeOnEachStream(t *testing.T) {
	withGroup(t, `{"type":"pull-wake","streams":["a/1","b/1"],"wake_stream":"wakes/g"}`, func(g *testGroup) {
		for _, c := range []struct {
			scopes, streams string
			fetch, claim    int
		}{{"read", "**", 403, 403}, {"subscribe", "a/*", 403, 403}, {"subscribe", "*/1", 200, 409}} {
			g.withKey(c.scopes, c.streams).fetch("w").want(g, c.fetch)
			g.withKey(c.scopes, c.streams).post("claim", `{"worker":"w"}`).want(g, c.claim)
		}
	})
}

func TestATeamOperatesItsOwnSubscription(t *testing.T) {
	for _, config := range []string{fetchGroup, wakeGroup} {
		withGroup(t, config, func(g *testGroup) {
			g.write("a", "0")
			for _, r := range [][2]string{{"pause"}, {"resume"}, {"lease", `{"lease_ttl_ms":5000}`},
				{"skip", cursorAt("a", "now")}, {"rewind", `{"all":true}`}} {
				g.withKey("subscribe", "a").post(r[0], r[1]).want(g, 403)
				g.withKey("read append create delete", "**").post(r[0], r[1]).want(g, 403)
				g.equal(g.withKey("subscribe", "*").post(r[0], r[1]).status/100, 2)
			}
			g.withKey("subscribe", "**").post("webhook", `{"url":"https://h.example/x"}`).want(g, 403)
		})
	}
}

func TestACreatorLearnsWhetherItsStreamWouldBeDelivered(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"orders/*","streams":["log"]}`, func(g *testGroup) {
		ask := func(scopes, streams, name string) *response {
			key := g.withKey(scopes, streams)
			return do(key.s, "GET", base+"__ds/subscriptions?delivering="+name, "", key.headers...)
		}
		for _, c := range [][3]string{
			{"create subscribe", "orders/1", `{"ids":["g"],"hidden":0}`}, {"admin", "log", `{"ids":["g"],"hidden":0}`},
			{"create", "orders/1", `{"ids":[],"hidden":1}`}, {"create", "other", `{"ids":[],"hidden":0}`},
		} {
			g.equal(strings.TrimSpace(ask(c[0], "**", c[1]).text()), c[2])
		}
		ask("create", "other", "orders/1").want(g, 403)
		ask("read subscribe", "**", "orders/1").want(g, 403)
	})
}

// withService returns a client that an authorisation service has made an administrator.
func (g *testGroup) withService() *testGroup {
	service := (&fakeAuthService{admin: "true"}).authenticator(g.T, "X-Admin")
	return g.through(httpapi.Config{Authenticator: service}, "Cookie", "session=alice")
}

// wrappedAuthenticator hides the type of an authenticator, as a program that embeds a node can.
type wrappedAuthenticator struct{ httpapi.Authenticator }

func TestFetchInlinesOnlyWhatTheClientCanRead(t *testing.T) {
	const both, onlyAlice, none = "alice bob", "alice", ""
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("alice", "0")
		g.write("bob", "0")
		service := (&fakeAuthService{admin: "true"}).authenticator(g.T, "X-Admin") // It refuses the stream bob.
		keys, key := authenticatorWith(g.T, []string{"subscribe", "read"}, "*")
		keys.ForwardAuth = service.ForwardAuth
		for name, c := range map[string]struct {
			client           *testGroup
			readable, inline string
		}{
			"no access control":      {g, both, both},
			"a key with read":        {g.withKey("subscribe read", "*"), both, both},
			"a key without read":     {g.withKey("subscribe", "*"), none, none},
			"a key beside a service": {g.through(httpapi.Config{Authenticator: keys}, "Authorization", key), both, both},
			"a service beside keys":  {g.through(httpapi.Config{Authenticator: keys}, "Cookie", "session=alice"), onlyAlice, none},
			"a service":              {g.withService(), onlyAlice, none},
			"a wrapped service": {g.through(httpapi.Config{Authenticator: wrappedAuthenticator{service}}, "Cookie", "session=alice"),
				onlyAlice, none},
		} {
			for _, proxyHeader := range []string{"X-Direct", "Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"} {
				client := *c.client
				client.headers = append(slices.Clip(client.headers), proxyHeader, "192.0.2.1")
				got := client.readAndFetch("alice", "bob")
				if want := [2]string{c.readable, c.inline}; got != want {
					g.Errorf("%s, with %s: got the readable and the inline streams %q, want %q", name, proxyHeader, got, want)
				}
			}
		}
	})
}

// readAndFetch returns the names of the streams whose first message a GET returns, and of those for which a fetch does.
func (g *testGroup) readAndFetch(names ...string) [2]string {
	var readable, inline []string
	for _, name := range names {
		if do(g.s, "GET", base+name, "", g.headers...).status == http.StatusOK {
			readable = append(readable, name)
		}
	}
	batches := g.fetch("w", `"max_streams":10`).parse().Streams
	g.equal(len(batches), len(names))
	for _, b := range batches {
		if b.Offset == "" {
			inline = append(inline, b.Stream)
		}
	}
	slices.Sort(inline)
	return [2]string{strings.Join(readable, " "), strings.Join(inline, " ")}
}

func TestFetchKeepsAStreamOfBackendsFromUsers(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"users/ann/**"}`, func(g *testGroup) {
		g.write(backendStream, "0")
		g.write("users/ann/log", "0")
		authenticator, _ := loginProvider(g.T)
		ann := g.through(httpapi.Config{Authenticator: authenticator},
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
		g.equal(g.through(httpapi.Config{}, "Via", "proxy").stuck("error"), "[no address]")
	})
}

func TestAnEditOfItsKeyDoesNotFailAWaitingWorker(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		key, entry := newKey(g.T, "worker", "subscribe", "read")
		authenticator, write := keyFile(g.T, entry)
		ctx, stop := context.WithCancel(g.Context())
		defer stop()
		go authenticator.Run(ctx)
		worker := g.through(httpapi.Config{Authenticator: authenticator}, "Authorization", key)
		defer run(worker.s.(*httpapi.Server))()
		waiting := worker.await("w")
		write(strings.Replace(entry, `"read"`, `"read", "delete"`, 1))
		time.Sleep(3 * time.Second)
		worker.ended(waiting).has()
		g.write("a", "0")
		worker.fetch("w").has("a 0-1 [0]")
	})
}
