package main

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const grantsFile = "[[auth.jwt.grants]]\nstreams = [\"users/{sub}/**\", \"orgs/{org}/*\"]\nscopes = [\"read\", \"create\"]\n"

// inDirWithKeys changes to a directory with private.pem, public.pem and grants.toml.
func inDirWithKeys(t *testing.T) {
	t.Helper()
	encode := func(kind string, marshal func(any) ([]byte, error), key any) string {
		der, err := marshal(key)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	harness.InDirWith(t, map[string]string{"grants.toml": grantsFile,
		"private.pem": encode("PRIVATE KEY", x509.MarshalPKCS8PrivateKey, key),
		"public.pem":  encode("PUBLIC KEY", x509.MarshalPKIXPublicKey, key.Public())})
}

func TestAuthCheckExplainsTokens(t *testing.T) {
	inDirWithKeys(t)
	_, base := dev(t, "--storage-mode=memory", "--config=grants.toml", "--auth-jwt-key=public.pem", "--auth-jwt-issuer=me")
	for _, c := range []struct {
		flags, stream string
		code          int
		want          string
	}{
		{"--issuer=me --sub=auth0|1", "users/auth0|1/a", 0, `may +read, create: users/auth0%7C1/\*\*\nstream +read, create`},
		{"--issuer=me --sub=a --claim=org=*", "orgs/b/c", 1, `orgs/%2A/\*\nstream +nothing`},
		{"--issuer=me --streams=chat/* --expires=2100-01-01", "chat/1", 0, `2100-01-01T00:00:30Z\nmay +read: chat/\*\n`},
		{"--issuer=me --sub=a", "users/a/1", 0, `limits +of subject a, on this node\n(.*\n)?limit +live readers: \d+ \(limits.max_live_readers\)`},
		{"--issuer=me --streams=a", "a", 0, `(?s)of this token at address 127.0.0.1,.*request bytes: [\d.]+ ?MiB \(limits.max_in_flight_bytes\)`},
		{"--issuer=me --sub=a", "users/a/__ds-backend.1", 1, `(?s)stream +nothing.*only backends`},
		{"--issuer=me --sub=a --streams=users/a/** --scopes=read,delete", "users/a/__ds-backend.1", 0, `stream +delete: `},
		{"--issuer=me --sub=app --streams=users/** --scopes=read,create", "users/a/__ds-backend.1", 0, `stream +read, create: `},
		{"--issuer=me --claim=name=a", "a", 1, "refused: .* has no claim sub"},
		{"--issuer=you --sub=a", "a", 1, `(?s)"iss":"you".*refused: .* auth.jwt.issuer`},
	} {
		token, errOut, code := runWith(t, nil, append([]string{"auth", "token", "--key=private.pem"}, strings.Fields(c.flags)...)...)
		if code != 0 {
			t.Fatalf("%s: %s", c.flags, errOut)
		}
		out, errOut, code := runWith(t, nil, "auth", "check", token, "--url", base, "--stream", c.stream)
		if got := out + errOut; code != c.code || !regexp.MustCompile(c.want).MatchString(got) || strings.Contains(got, token[:60]) {
			t.Errorf("%s: got exit code %d and\n%s\nwant %s", c.flags, code, got, c.want)
		}
	}
	// The command must not fall back to the admin token of the local node.
	if out, _, code := runWith(t, nil, "auth", "check", "--url", base, "--json"); code != 1 || !strings.Contains(out, `"accepted":false`) {
		t.Errorf("without a token: got exit code %d and %s", code, out)
	}
}

func TestAuthCheckShowsTheGrantsAndRatesOfANewKey(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys.toml")
	key := addKey(t, file, "--name=device", "--grant=append-only,create=d/readings,d/a=b", "--grant=read=d/**",
		"--requests-per-second=100", "--bytes-per-second=64KiB", "--expires=2100-01-01")
	_, base := dev(t, "--storage-mode=memory", "--auth-keys="+file)
	for name, want := range map[string]string{
		"d/readings": `2100-01-01T00:00:00Z\nmay +append, create: d/readings d/a=b\nmay +read: d/\*\*\nstream +read, append, create: `,
		"d/commands": `(?s)stream +read: .*requests per second: 100 \(set by its key.*bytes per second: 64.* ?KiB \(set by its key`,
	} {
		out, errOut, code := runWith(t, nil, "auth", "check", key, "--url", base, "--stream", name)
		if code != 0 || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: got exit code %d and\n%s%s\nwant %s", name, code, out, errOut, want)
		}
	}
}

func TestAuthCheckNamesTheRateOfAThrottledKey(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys.toml")
	key := addKey(t, file, "--name=device", "--grant=read=d", "--bytes-per-second=1")
	_, base := dev(t, "--storage-mode=memory", "--auth-keys="+file)
	runWith(t, nil, "auth", "check", key, "--url", base) // The response uses up the bytes of several minutes.
	const want = "bytes_per_second = 1, set by its key or grant"
	if out, errOut, code := runWith(t, nil, "auth", "check", key, "--url", base); code != 1 || !strings.Contains(errOut, want) {
		t.Errorf("got exit code %d and\n%s%s\nwant %s", code, out, errOut, want)
	}
}

func TestAuthCommandsCheckTheirInput(t *testing.T) {
	inDirWithKeys(t)
	const newKey, token, config = "auth new-key --name=a --scopes=read ", "auth token --key=private.pem ", "config check --data-dir=d --config=grants.toml "
	for line, c := range map[string]struct {
		code int
		want string
	}{
		newKey + "--expires=2100-01-01T02:00:00+02:00": {0, "\nexpires = 2100-01-01T00:00:00Z\n"},
		newKey + "--expires=90d":                       {0, "\nexpires = 2"},
		newKey + "--expires=2001-01-01":                {1, "not in the future"},
		newKey + "--expires=01/02/2100":                {1, "such as 15m or 90d"},
		newKey + "--expires=":                          {1, "--expires"},
		newKey + "--grant=append=a":                    {1, "replaces --scopes"},
		newKey + "--requests-per-second=0":             {1, "not between 1"},
		newKey + "--bytes-per-second=much":             {1, "is not a size"},
		"auth new-key --name=a --grant=read":           {1, "SCOPES=PATTERNS"},
		"auth new-key --name=a --grant=admin=a":        {1, "no pattern can limit"},
		"auth new-key --name=a --grant=read=/a":        {0, "warning:"},
		token:                                          {1, "would permit nothing"},
		token + "--sub=a --scopes=read":                {1, "without --streams"},
		token + "--streams=a --scopes=write":           {1, "is unknown"},
		token + "--sub=a --claim=exp=1":                {1, "already set"},
		"auth token --key=public.pem --sub=a":          {1, "private key"},
		config:                                         {1, "no keys for JWTs"},
		config + "--auth-jwks-url=http://127.0.0.1:1/": {1, "auth.jwt.issuer"},
		config + "--auth-jwt-key=public.pem":           {0, "ok"},
	} {
		if out, errOut, code := runWith(t, nil, strings.Fields(line)...); code != c.code || !strings.Contains(out+errOut, c.want) {
			t.Errorf("%s: got exit code %d and %q, want %q", line, code, out+errOut, c.want)
		}
	}
}
