package auth_test

import (
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"

	"mainstem/auth"
)

func TestSigningSecretsCanBeBinary(t *testing.T) {
	key := strings.Repeat("\x00\n\xff\xfe", 16)
	for text, want := range map[string]string{
		"hex:" + hex.EncodeToString([]byte(key)):                      key,
		"base64:" + base64.StdEncoding.EncodeToString([]byte(key)):    key,
		"base64:" + base64.RawURLEncoding.EncodeToString([]byte(key)): key,
		"other:0123456789abcdef":                                      "other:0123456789abcdef",
	} {
		if got, err := auth.ParseSigningSecret(text); err != nil || string(got) != want {
			t.Fatalf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestInvalidSigningSecretsAreRejected(t *testing.T) {
	long := strings.Repeat("abcd", 16)
	// The minimum length applies to the decoded bytes.
	for _, text := range []string{"hex:", "hex:" + long[:30], "base64:" + long[:20], "hex:" + long + "x",
		"base64:" + long + "!"} {
		secret, err := auth.ParseSigningSecret(text)
		if err == nil {
			_, err = auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{secret}})
		}
		if err == nil || strings.Contains(err.Error(), "abcd") {
			t.Fatalf("%s: got %v, want an error without the secret", text, err)
		}
	}
}
