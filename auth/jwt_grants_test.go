package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"mainstem/stream"
)

var ownStreams = JWTGrant{Streams: []string{"users/{sub}/**"}, Scopes: []string{"read"}}

func TestEachSubjectHasItsOwnSegment(t *testing.T) {
	a := openForClaims(t, "EdDSA", JWTsConfig{Grants: []JWTGrant{ownStreams}})
	long := strings.Repeat("x", 255)
	literal := []string{
		"auth0|5f7c8ec7c33c6c004bbafe82", "google-oauth2|108204268033311374519", "samlp|corp|ann@example.com",
		"108204268033311374519", "user_2NNEqL2nrIRdJ194ndJqAHwEfxC", "8ccaa7af-909f-44e7-84cb-67cdccb56be6",
		"kQ7fXb2LmZc9RtY0aHs4VwPq1Ne3", "f:8ccaa7af-909f-44e7-84cb-67cdccb56be6:ann", "ann+x@example.com", "ann x@example.com",
		"a", "A", "a/", "/a", "a/b", "a%2Fb", "a%2fb", "a%252Fb", "a%2F*", "%61", "%", "*", "**", "%2A", "a/../b", "%2E%2E", "...",
		" a", "a\n", "a\x00", "a?b#c", `a\b`, "{sub}", "é", "e\u0301", "名前", "😀", long, strings.Repeat("|", 255),
	}
	hashed := []string{".", "..", "~", "~a", ClaimSegment(".."), long + "x", long + "y", strings.Repeat("é/", 2000)}
	names := map[string]stream.Name{} // by the JSON of the claim
	add := func(claim, segment string) {
		name, err := stream.ParseName("users/" + segment + "/chat")
		if err != nil || strings.Count(string(name), "/") != 2 {
			t.Fatalf("%s: got %s, %v", claim, name, err)
		}
		names[claim] = name
	}
	for i, value := range append(literal, hashed...) {
		segment := strings.ReplaceAll(url.QueryEscape(value), "+", "%20") // another escaping than that of the server
		if i >= len(literal) {
			segment = ClaimSegment(value)
		}
		claim, _ := json.Marshal(value)
		add(string(claim), segment)
	}
	for _, number := range []string{"0", "-1", "9007199254740992", "9007199254740993", "108204268033311374520", "1.5", "1e+30"} {
		add(number, number)
	}
	for claim := range names {
		p, err := a.JWTs.verify(t.Context(), signClaims("EdDSA", `"scope":"openid profile","sub":`+claim))
		if err != nil {
			t.Fatalf("%s: %v", claim, err)
		}
		for owner, name := range names {
			if got := p.Can(Read, name); got != (owner == claim) {
				t.Fatalf("%s may read %s of %s: %t", claim, name, owner, got)
			}
		}
	}
	if got, want := ClaimSegment(".."), "~5ec1f7e700f37c3d0b2981d04855fc34b94aaa15457b05ca571817442d228f81"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestGrantsUseOnlyUsableClaims(t *testing.T) {
	a := openForClaims(t, "EdDSA", JWTsConfig{Grants: []JWTGrant{ownStreams,
		{Streams: []string{"orgs/{o.id}/{sub}", "{https://example.com/team}/*"}, Scopes: []string{"append"}}}})
	const own = "[{[read] [users/a/**]}]"
	for members, want := range map[string]string{
		`"sub":"a"`: own,
		`"sub":"a","scope":"openid admin delete","scopes":["admin"],"roles":["mainstem:admin"]`: own,
		`"sub":"a","server":"eu-1","permissions":["write"],"o":{"id":""}`:                       own,
		`"sub":"a","o":"id","https://example.com/team":["x"]`:                                   own,
		`"sub":"a","o":{"id": 7 }`:                    "[{[read] [users/a/**]} {[append close] [orgs/7/a]}]",
		`"https://example.com/team":"*"`:              "[{[append close] [%2A/*]}]",
		`"sub":"a","stream":"x","permissions":"read"`: "[{[read] [x]}]",
		`"sub":"a","streams":["x"],"scope":"read"`:    "[{[read] [x]}]",
		`"sub":"a","streams":[]`:                      "has no pattern",
		`"o":{"id":7}`:                                "has no claim sub",
		`"sub":null`:                                  "has no claim sub",
		`"sub":""`:                                    "has an empty claim sub",
		`"sub":true`:                                  "has a claim sub of the wrong type",
		`"sub":"\ud800"`:                              "has a claim sub that is not valid Unicode",
		"\"sub\":\"\xff\"":                            "has a claim sub that is not valid Unicode",
	} {
		p, err := a.JWTs.verify(t.Context(), signClaims("EdDSA", members))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.Grants())
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}

func TestInvalidGrantsAreRejected(t *testing.T) {
	for pattern, want := range map[string]string{
		"user-{sub}/**": "whole segment", "{a}{b}": "whole segment", "u/${sub}": "whole segment", "{sub}%2F*": "whole segment",
		"u/{{sub}}": "brace", "u/{sub": "brace", "u/{}": "empty", "u/{ sub }": "spaces", "**/{sub}/**": "other users",
		"u/{sub}/a*": "combines", "": "empty",
	} {
		if err := (JWTGrant{Streams: []string{pattern}, Scopes: []string{"read"}}).Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", pattern, err, want)
		}
	}
	for _, scopes := range [][]string{nil, {"admin"}, {"read", "write"}} {
		if (JWTGrant{Streams: ownStreams.Streams, Scopes: scopes}).Validate() == nil {
			t.Errorf("the scopes %v are accepted", scopes)
		}
	}
}

func TestSignedTokensAreAccepted(t *testing.T) {
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block := func(kind string) func([]byte, error) []byte {
		return func(der []byte, err error) []byte {
			if err != nil {
				t.Fatal(err)
			}
			return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		}
	}
	secret := block(pemTypeSecret)(make([]byte, sharedSecretBytesMin), nil)
	ecPublic := block("PUBLIC KEY")(x509.MarshalPKIXPublicKey(ec.Public()))
	for algorithm, pair := range map[string][2][]byte{
		"ES256": {block("EC PRIVATE KEY")(x509.MarshalECPrivateKey(ec)), ecPublic},
		"EdDSA": {block("PRIVATE KEY")(x509.MarshalPKCS8PrivateKey(claimsKey)),
			block("PUBLIC KEY")(x509.MarshalPKIXPublicKey(claimsKey.Public()))},
		"HS256": {secret, secret},
	} {
		token, err := SignJWT(pair[0], "k", map[string]any{"sub": "a", "exp": 4102444800})
		if err != nil {
			t.Fatal(err)
		}
		j, err := OpenJWTs(JWTsConfig{KeyPath: write(t, "key.pem", string(pair[1])), Algorithms: []string{algorithm},
			Grants: []JWTGrant{ownStreams}})
		if err != nil {
			t.Fatal(err)
		}
		if p, err := j.verify(t.Context(), token); err != nil || !p.Can(Read, "users/a/x") {
			t.Fatalf("%s: got %v, %v", algorithm, p, err)
		}
	}
	if _, err := SignJWT(ecPublic, "", nil); !strings.Contains(fmt.Sprint(err), "private key") {
		t.Fatalf("got %v for a public key", err)
	}
}
