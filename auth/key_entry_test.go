package auth

import (
	"fmt"
	"strings"
	"testing"
)

const keyHead = "[[key]]\nname = \"a\"\nsha256 = \"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\"\n" // of ""

func TestAKeyHasTheUnionOfItsGrants(t *testing.T) {
	const (
		short  = "scopes = [\"read\"]\nstreams = [\"a\"]\n"
		inline = "grants = [{scopes = [\"append-only\"], streams = [\"b\", \"c\"]}]\n"
		table  = "[[key.grants]]\nscopes = [\"append\"]\nstreams = [\"d\"]\n"
	)
	for rest, want := range map[string]string{
		short:         "[{[read] [a]}] {0 0}",
		inline:        "[{[append] [b c]}] {0 0}",
		table + table: "[{[append close] [d]} {[append close] [d]}] {0 0}",
		short + inline + "requests_per_second = 5\nbytes_per_second = 100\n": "[{[read] [a]} {[append] [b c]}] {5 100}",
		"bytes_per_second = \"64KiB\"\n" + table:                             "[{[append close] [d]}] {0 65536}",

		"scopes = \"read\"\n":              "keys.toml:4:10: this value has the wrong type",
		"grants = []\n":                    "no scope is given",
		"scopes = [\"read\"]\n" + table:    "streams has no pattern",
		"streams = [\"**\"]\n" + table:     "no scope is given",
		table + "[[key.grants]]\n":         "key 1 (a): grant 2: no scope is given",
		"grants = [{scopes = [\"read\"]}]": "grant 1: streams has no pattern",
		"grants = [{scopes = [\"read\"], streams = [\"**\"]}, {scopes = [\"admin\"], streams = [\"a\"]}]": "grant 2: no pattern can limit",

		"grants = [{scopes = [\"read\"], streams = [\"a\"], requests_per_second = 1}]": "each of its grants only scopes and streams",
		table + "requests_per_second = 1\n":                                            "each of its grants only scopes and streams",

		short + "requests_per_second = 0\n":     "requests_per_second is not between 1 and",
		short + "requests_per_second = -1\n":    "requests_per_second is not between 1 and",
		short + "requests_per_second = 0.5\n":   "key 1 (a): requests_per_second must be a whole number of at least 1; to block",
		short + "requests_per_second = '5'\n":   "requests_per_second must be a whole number",
		short + "bytes_per_second = 0\n":        "bytes_per_second is not between 1 and",
		short + "bytes_per_second = \"2TiB\"\n": "bytes_per_second is not between 1 and",
		short + "bytes_per_second = \"fast\"\n": "is not a size",
		short + "bytes_per_second = true\n":     "is not a size",
	} {
		keys, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", keyHead+rest)})
		got := fmt.Sprint(err)
		if err == nil {
			p, _ := keys.verify("")
			got = fmt.Sprint(p.Grants(), p.Rates())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", rest, got, want)
		}
	}
}

func TestDigestsShowGrantsAndRates(t *testing.T) {
	const short = keyHead + "scopes = [\"append\"]\nstreams = [\"a\"]\n"
	seen := map[string]string{}
	for _, content := range []string{
		short, short + "requests_per_second = 1\n", short + "requests_per_second = 2\n", short + "bytes_per_second = 1\n",
		short + "grants = [{scopes = [\"read\"], streams = [\"b\"]}]\n", strings.Replace(short, "append", "append-only", 1),
	} {
		keys, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", content)})
		if err != nil {
			t.Fatal(err)
		}
		digest := (&Authenticator{APIKeys: keys}).Digests()["API keys"]
		if other, exists := seen[digest]; exists {
			t.Errorf("got the same checksum for\n%s\nand\n%s", content, other)
		}
		seen[digest] = content
	}
}

func TestATokenHasTheHighestRatesOfItsGrants(t *testing.T) {
	a := openForClaims(t, "EdDSA", JWTsConfig{Grants: []JWTGrant{
		{Streams: []string{"news"}, Scopes: []string{"read"}},
		{Streams: []string{"pro/{pro}"}, Scopes: []string{"read"}, Rates: Rates{RequestsPerSecond: 50}},
		{Streams: []string{"users/{sub}"}, Scopes: []string{"append-only"}, Rates: Rates{5, 1000}},
	}})
	for members, want := range map[string]string{
		`"other":"a"`:         "[{[read] [news]}] {0 0}",
		`"sub":"a"`:           "[{[read] [news]} {[append] [users/a]}] {5 1000}",
		`"sub":"a","pro":"b"`: "[{[read] [news]} {[read] [pro/b]} {[append] [users/a]}] {50 1000}",
		`"sub":"a","streams":["x"],"scope":"mainstem:append-only"`: "[{[append] [x]}] {0 0}",
		`"sub":"a","streams":["x"],"scope":"read write"`:           "[{[read] [x]}] {0 0}",
	} {
		p, err := a.JWTs.verify(t.Context(), signClaims("EdDSA", members))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Grants(), p.Rates()); got != want {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}
