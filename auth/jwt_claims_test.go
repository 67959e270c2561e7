package auth

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

var (
	b64       = base64.RawURLEncoding.EncodeToString
	claimsKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
)

// signClaims returns a token with the members of a JSON object, exactly as they are written.
func signClaims(algorithm, members string) string {
	if !strings.Contains(members, `"exp"`) {
		members = `"exp":4102444800,` + members
	}
	text := b64([]byte(`{"alg":"`+algorithm+`"}`)) + "." + b64([]byte("{"+members+"}"))
	return text + "." + b64(ed25519.Sign(claimsKey, []byte(text)))
}

// openForClaims returns an Authenticator with claimsKey, whose JWK has the given algorithm.
func openForClaims(t *testing.T, algorithm string, cfg JWTsConfig) *Authenticator {
	t.Helper()
	cfg.JWKSPath = write(t, "jwks.json", fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":%q,"x":%q}]}`,
		algorithm, b64(claimsKey.Public().(ed25519.PublicKey))))
	tokens, err := OpenJWTs(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &Authenticator{JWTs: tokens}
}

func TestClaimsGrantExactlyTheirRights(t *testing.T) {
	const (
		chat     = `"streams":["chat/**"],`
		read     = "JWT [{[read] [chat/**]}]"
		allRight = "[read append close create delete admin subscribe]"
	)
	a := openForClaims(t, "EdDSA", JWTsConfig{})
	for members, want := range map[string]string{
		chat + `"scopes":["read"],"sub":9007199254740993`:                   "9007199254740993 [{[read] [chat/**]}]",
		chat + `"scopes":"read  create"`:                                    "JWT [{[read create] [chat/**]}]",
		chat + `"scopes":["openid","read"]`:                                 read,
		chat + `"scopes":["read"],"permissions":{"org":"admin"},"jti":1`:    read,
		chat + `"scopes":["read"],"server":"true","iss":7,"aud":{}`:         read,
		chat + `"scopes":["read"],"stream":null,"sub":null,"nbf":null`:      read,
		chat + `"scopes":["read"],"stream":"","Server":true,"server":false`: read,
		chat + `"scopes":null,"scope":"read","exp":4102444800.5`:            read,
		`"streams":"a b","scopes":["read"]`:                                 "JWT [{[read] [a%20b]}]",
		`"stream":"a","permissions":"read write"`:                           "JWT [{[read append] [a]}]",
		`"stream":"a","permissions":["write:users","READ"]`:                 "JWT [{[read] [a]}]",
		`"server": true ,"scopes":7,"streams":{}`:                           "JWT [{" + allRight + " [**]}]",

		// No claim adds rights to another one.
		chat + `"scopes":["read"],"scope":"delete","scp":"append"`:                  read,
		chat + `"scope":"read","permissions":["write"],"roles":["mainstem:delete"]`: read,
		chat + `"stream":"a","permissions":["read"],"scope":"append"`:               "JWT [{[read] [a]}]",

		// A scope of another application grants nothing.
		chat + `"scope":"read admin"`: read,
		chat + `"scope":"read delete:users api/delete Files.Delete DELETE x,delete"`: read,
		chat + `"scopes":["billing","admin","read"]`:                                 read,
		chat + `"scopes":["read","x delete"]`:                                        read,
		`"streams":"**","scopes":["read","admin"]`:                                   "JWT [{" + allRight + " [**]}]",
		`"streams":"**","scope":"openid mainstem:admin"`:                             "JWT [{" + allRight + " [**]}]",
	} {
		p, rejection := a.Authenticate(requestWith("Bearer " + signClaims("EdDSA", members)))
		if rejection != nil {
			t.Errorf("%s: %v", members, rejection)
		} else if got := fmt.Sprint(p.Name, " ", p.Grants()); got != want {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}

func TestRejectionsNameTheClaim(t *testing.T) {
	const chat = `"streams":["chat/**"],`
	a := openForClaims(t, "EdDSA", JWTsConfig{})
	for members, want := range map[string]string{
		`"server":true,"sub":{"id":"private"}`:     "claim sub of the wrong type",
		`"server":true,"exp":"private"`:            "claim exp of the wrong type",
		`"server":true,"exp":null`:                 "claim exp is required",
		`"server":true,"exp":0`:                    "has expired",
		`"server":true,"nbf":"private"`:            "claim nbf of the wrong type",
		`"server":true,"iat":4102444000`:           "claim iat is in the future",
		`"server":"true"`:                          "claim server of the wrong type",
		`"server":false,"server":true`:             "unique names",
		`"scope":"read mainstem:admin"`:            "none of these claims",
		`"user_metadata":{"server":true}`:          "none of these claims",
		`"custom:streams":"**","scope":"read"`:     "none of these claims",
		`"streams":[1],"scopes":["read"]`:          "claim streams of the wrong type",
		`"streams":[],"scopes":["read"]`:           "no pattern in the claim streams",
		`"streams":"a*","scopes":["read"]`:         "pattern in the claim streams",
		chat + `"permissions":["read"]`:            "none of the claims scopes",
		chat + `"scopes":{"read":true}`:            "claim scopes of the wrong type",
		chat + `"scopes":[],"scope":"read"`:        "no scope of this server in the claim scopes;",
		chat + `"scope":"private admin"`:           "no scope of this server in the claim scope;",
		chat + `"scope":"openid","roles":["read"]`: "no scope of this server in the claim scope or roles;",
		chat + `"scopes":["admin"]`:                "the claim streams cannot limit",
		chat + `"roles":["mainstem:admin"]`:        "the claim streams cannot limit",
		chat + `"scp":"admin"`:                     "no scope of this server in the claim scp;",
		chat + `"roles":["admin","read"]`:          "no scope of this server in the claim roles;",
		chat + `"scopes":["read"],"stream":["a"]`:  "claim stream of the wrong type",
		`"stream":"a","scope":"read"`:              "in the claim permissions",
		`"stream":"a","permissions":7`:             "claim permissions of the wrong type",
		`"stream":"a/..","permissions":"read"`:     "name in the claim stream",
	} {
		_, rejection := a.Authenticate(requestWith("Bearer " + signClaims("EdDSA", members)))
		if rejection == nil || rejection.Status != 401 || !strings.Contains(rejection.Detail, want) ||
			strings.Contains(rejection.Detail, "private") {
			t.Errorf("%s: got %v, want %q", members, rejection, want)
		}
	}
}

// Each token has the claims that the documentation of its provider lists, and the claim streams.
func TestTokensOfIdentityProviders(t *testing.T) {
	a := openForClaims(t, "EdDSA", JWTsConfig{Issuer: "idp", Audience: "app"})
	for name, c := range map[string]struct{ members, want string }{
		"Auth0": {`"sub":"auth0|1","aud":["app","https://t.example/userinfo"],"scope":"openid profile mainstem:read",` +
			`"permissions":["read:users","mainstem:read","mainstem:delete"]`, "read"},
		"Keycloak": {`"aud":["account","app"],"typ":"Bearer","scope":"openid read append email",` +
			`"realm_access":{"roles":["admin"]},"allowed-origins":["*"]`, "read append close"},
		"Keycloak, roles":              {`"aud":"app","scope":"openid profile email","roles":["delete","mainstem:read"]`, "read"},
		"Keycloak, roles of the realm": {`"aud":"app","scope":"openid","realm_access":{"roles":["delete","mainstem:read"]}`, "read"},
		"Supabase": {`"aud":"app","role":"authenticated","amr":[{"method":"password","timestamp":1}],` +
			`"user_metadata":{"scopes":["admin"]},"is_anonymous":false,"scopes":["read"]`, "read"},
		"Firebase": {`"aud":"app","auth_time":1,"firebase":{"identities":{}},"admin":true,"scopes":["read"]`, "read"},
		"Cognito access token": {`"token_use":"access","client_id":"app","cognito:groups":["admin"],` +
			`"scope":"aws.cognito.signin.user.admin mainstem/read other/delete"`, "read"},
		"Cognito ID token":        {`"token_use":"id","aud":"app","scopes":"read create"`, "read create"},
		"Cognito, another client": {`"token_use":"access","client_id":"other","scope":"read"`, "claim aud"},
		"Cognito, another API":    {`"token_use":"access","client_id":"app","aud":"other","scope":"read"`, "claim aud"},
		"client_id alone":         {`"client_id":"app","scope":"read"`, "claim aud"},
		"Entra, user":             {`"aud":"app","scp":"User.Read mainstem.read","roles":["mainstem.admin"]`, "read"},
		"Entra, service":          {`"aud":"app","roles":["admin","delete","mainstem.create"]`, "create"},
	} {
		p, rejection := a.Authenticate(requestWith("Bearer " + signClaims("EdDSA", `"iss":"idp","streams":"chat/**",`+c.members)))
		if rejection != nil {
			if c.want != "claim aud" || !strings.Contains(rejection.Detail, c.want) {
				t.Errorf("%s: got %v, want %s", name, rejection, c.want)
			}
		} else if got := actionsOf(p, "chat/1"); got != c.want || p.Can(Read, "other") {
			t.Errorf("%s: got %v, want %s", name, p.Grants(), c.want)
		}
	}
}

func TestEd25519IsAnotherNameOfEdDSA(t *testing.T) {
	for _, ofKey := range []string{"EdDSA", "Ed25519"} {
		for _, ofToken := range []string{"EdDSA", "Ed25519"} {
			a, token := openForClaims(t, ofKey, JWTsConfig{}), signClaims(ofToken, `"server":true`)
			forged := token[:strings.LastIndex(token, ".")+1] + b64(make([]byte, ed25519.SignatureSize))
			without := openForClaims(t, ofKey, JWTsConfig{Algorithms: []string{"ES256"}})
			got := []string{admits(t.Context(), a, token), admits(t.Context(), a, forged), admits(t.Context(), without, token)}
			if want := "[admitted BAD_CREDENTIALS BAD_CREDENTIALS]"; fmt.Sprint(got) != want {
				t.Errorf("key %s, token %s: got %s, want %s", ofKey, ofToken, got, want)
			}
		}
	}
}
