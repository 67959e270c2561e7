package main

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// notCopied lists the members of a listing that a copy does not share with its original. A new member must match.
var notCopied = []string{"next_offset", "created_at", "last_write_at"}

func TestACopyHasEverySettingAndTheEndOfItsOriginal(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	for name, headers := range map[string][]string{
		"ttl":       {"Stream-TTL", "3600", "Stream-TTL-After-Close", "600", "Stream-Labels", "state=running"},
		"expiry":    {"Stream-Expires-At", "2999-01-01T00:00:00Z"},
		"retention": {"Stream-Retention-Bytes", "1000", "Stream-Retention-Age", "7200"},
		"compacted": {"Stream-Compact", "state"},
		"will":      {"Stream-Lease", "3600", "Stream-Will", `"lost"`},
	} {
		streamRequest(t, "PUT", from+"/"+name, "", append(headers, "Content-Type", copyJSON)...)
	}
	streamRequest(t, "POST", from+"/will", `"lost"`, "Content-Type", copyJSON, "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	want := listedProperties(t, from)
	members := []string{"close_reason", "close_cause", "close_will"}
	for field := range reflect.TypeFor[stream.Settings]().Fields() {
		members = append(members, strings.Split(field.Tag.Get("json"), ",")[0])
	}
	for _, member := range members {
		if !slices.ContainsFunc(want, func(s map[string]any) bool { return s[member] != nil }) {
			t.Fatalf("no stream of this test has %s; add one", member)
		}
	}
	for name, command := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			works(t, to, "", "", append(command, "--url", to)...)
			if got := listedProperties(t, to); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %v, want %v", got, want)
			}
			if got := mustDo(t, "GET", to+"/will", "", "", http.StatusOK).Get("Stream-Close-Will"); got != "true" {
				t.Fatalf("a read has the mark %q, want true", got)
			}
		})
	}
}

// A field of stream.Policy that stream.Settings lacks would be missing from listings, and so from the test above.
func TestEachFieldOfThePolicyIsASetting(t *testing.T) {
	var check func(path []int, of reflect.Type)
	check = func(path []int, of reflect.Type) {
		for field := range of.Fields() {
			var s stream.State
			at := slices.Concat(path, field.Index)
			switch v := reflect.ValueOf(&s.Policy).Elem().FieldByIndex(at); {
			case field.Type == reflect.TypeFor[stream.Lifetime]():
				s.Lifetime = stream.TTLOf(1e9)
			case v.Kind() == reflect.Struct:
				check(at, field.Type)
				continue
			case v.Kind() == reflect.Bool:
				v.SetBool(true)
			default:
				v.Set(reflect.ValueOf(1).Convert(field.Type))
			}
			if s.Settings() == (stream.Settings{}) {
				t.Errorf("State.Settings drops %s", field.Name)
			}
		}
	}
	check(nil, reflect.TypeFor[stream.Policy]())
}

func TestACopyWithoutTheMarkOfItsWillIsReported(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "lost", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired", "Stream-Close-Will", "true")
	_, to := dev(t)
	older := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		r.Header.Del("Stream-Close-Will")
		server.ServeHTTP(w, r)
	})
	for _, command := range copyCommands(t, from) { // The first one creates the copy, and the others find it.
		works(t, older, "", "s ends with a will, but its copy lacks this mark", append(command, "--url", older)...)
	}
}

func TestARepeatedCopyWarnsOfAnotherLifetime(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const warning = "s keeps its lifetime and retention on the target"
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "a", "Stream-TTL", "3600", "Stream-TTL-After-Close", "600")
	open := copyCommands(t, from)
	streamRequest(t, "POST", from+"/s", "", "Stream-Closed", "true")
	closed := copyCommands(t, from)
	streamRequest(t, "PATCH", from+"/s", "", "Stream-TTL", "none")
	kept := copyCommands(t, from)
	for _, kind := range []string{"import", "restore"} {
		_, to := dev(t)
		for _, command := range [][]string{open[kind], open[kind], closed[kind], closed[kind]} {
			if _, notes, code := tool(t, to, "", append(command, "--url", to)...); code != 0 || strings.Contains(notes, warning) {
				t.Fatalf("%q: exit %d, %s", command, code, notes)
			}
		}
		works(t, to, "", warning, append(kept[kind], "--url", to)...)
	}
}

// listedProperties returns the listing of a server, without the members in notCopied.
func listedProperties(t *testing.T, base string) []map[string]any {
	t.Helper()
	var page struct{ Streams []map[string]any }
	_, body := get(t, base+"s")
	if err := json.Unmarshal([]byte(body), &page); err != nil {
		t.Fatal(err)
	}
	for _, s := range page.Streams {
		for _, member := range notCopied {
			delete(s, member)
		}
	}
	return page.Streams
}
