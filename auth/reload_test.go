package auth

import (
	"bytes"
	"context"
	"encoding/pem"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Keys that are removed from a file become invalid. An invalid file changes nothing and is logged
// once.
func TestChangedKeyFilesAreReloaded(t *testing.T) {
	v := readVectors(t)
	first, firstEntry, err := NewAPIKey("first", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	second, secondEntry, err := NewAPIKey("second", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	keyFile, jwksFile := write(t, "keys.toml", firstEntry), write(t, "jwks.json", string(v.JWKS2))
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, nil))
		keys, err := OpenAPIKeys(APIKeysConfig{Path: keyFile, Log: logger})
		if err != nil {
			t.Fatal(err)
		}
		tokens, err := OpenJWTs(JWTsConfig{JWKSPath: jwksFile, Now: v.now, Log: logger})
		if err != nil {
			t.Fatal(err)
		}
		a := &Authenticator{APIKeys: keys, JWTs: tokens}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- a.Run(ctx) }()
		change := func(path, content string) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			synctest.Wait()
		}
		admits := func(token string, want bool) {
			t.Helper()
			if _, rejection := a.Authenticate(requestWith("Bearer " + token)); (rejection == nil) != want {
				t.Errorf("admitted %v, want %v: %+v", rejection == nil, want, rejection)
			}
		}
		admits(first, true)
		admits(second, false)
		change(keyFile, secondEntry)
		admits(first, false)
		admits(second, true)
		change(keyFile, "nonsense")
		admits(second, true)
		if n := strings.Count(log.String(), "changed API key file is invalid"); n != 1 {
			t.Errorf("the error was logged %d times, want once: %s", n, &log)
		}

		admits(v.Tokens["es256"], false)
		change(jwksFile, string(v.JWKS))
		admits(v.Tokens["es256"], true)
		change(jwksFile, "{}")
		admits(v.Tokens["es256"], true)
		if n := strings.Count(log.String(), "changed file with JWT keys is invalid"); n != 1 {
			t.Errorf("the error was logged %d times, want once: %s", n, &log)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A file is empty while a program rewrites it, so only a comment revokes its last key.
func TestAnEmptiedKeyFileRevokesNothing(t *testing.T) {
	key, entry, err := NewAPIKey("app", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	secret := pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: bytes.Repeat([]byte("s"), 32)})
	keyFile, pemFile := write(t, "keys.toml", entry), write(t, "jwt.pem", string(secret))
	synctest.Test(t, func(t *testing.T) {
		keys, err := OpenAPIKeys(APIKeysConfig{Path: keyFile})
		if err != nil {
			t.Fatal(err)
		}
		tokens, err := OpenJWTs(JWTsConfig{KeyPath: pemFile, Algorithms: []string{"HS256"}})
		if err != nil {
			t.Fatal(err)
		}
		a := &Authenticator{APIKeys: keys, JWTs: tokens}
		watched(t, a)
		for _, content := range []string{"", " \n", "\uFEFF", "# no keys\n"} {
			rewrite(t, keyFile, content)()
			rewrite(t, pemFile, content)()
			time.Sleep(3 * time.Second)
			_, rejection := a.Authenticate(requestWith("Bearer " + key))
			hasKey, hasJWTKey := rejection == nil, len(*tokens.keys.fromFile.Load()) > 0
			if want := content != "# no keys\n"; hasKey != want || hasJWTKey != want {
				t.Fatalf("%q: the API key is valid: %v, the JWT key: %v; want %v", content, hasKey, hasJWTKey, want)
			}
		}
	})
}
