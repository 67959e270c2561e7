package jointoken_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"crypto/hkdf"
	"crypto/sha256"

	"mainstem/cluster/jointoken"
	"mainstem/internal/textfile/textfiletest"
)

func TestParseReadsOneTokenPerLine(t *testing.T) {
	first, second := jointoken.New(), jointoken.New()
	if first == second {
		t.Fatalf("New returned %q twice", first)
	}
	tokens, err := jointoken.Parse([]byte("\n" + first + "\r\n\n  " + second + "\n" + first))
	if err != nil {
		t.Fatal(err)
	}
	keys := tokens.Derive("gossip")
	if len(keys) != 2 {
		t.Fatalf("got %d keys, want one for each of 2 tokens", len(keys))
	}
	for i, token := range []string{first, second} {
		alone, err := jointoken.Parse([]byte(token))
		if err != nil {
			t.Fatal(err)
		}
		if got := alone.Derive("gossip")[0]; !bytes.Equal(got, keys[i]) {
			t.Fatalf("key %d depends on the other lines of the file", i)
		}
		if bytes.Equal(alone.Derive("peer")[0], keys[i]) {
			t.Fatalf("key %d is the same for two purposes", i)
		}
	}
}

// The derived keys are part of the protocol between nodes: another version must derive the same.
func TestDerivedKeysStayAsTheyAre(t *testing.T) {
	tokens, err := jointoken.Parse([]byte("0123456789abcdef0123456789abcdef"))
	if err != nil {
		t.Fatal(err)
	}
	const want = "a70ddc92505fd77ef56d35eeaceaedde90b555440f34bc7680039284f62c63f9"
	if got := hex.EncodeToString(tokens.Derive("gossip")[0]); got != want {
		t.Fatalf("got key %s, want %s", got, want)
	}
}

func TestParseRejectsWeakFiles(t *testing.T) {
	var many []string
	for range 9 {
		many = append(many, jointoken.New())
	}
	for name, c := range map[string]struct{ content, want string }{
		"empty":       {"\n \n", "there is no join token"},
		"short":       {jointoken.New() + "\nchangeme", "line 2 has 8 characters"},
		"many tokens": {strings.Join(many, "\n"), "there are 9 join tokens, and the limit is 8"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := jointoken.Parse([]byte(c.content))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got error %v, want %q", err, c.want)
			}
			if strings.Contains(err.Error(), "changeme") {
				t.Fatalf("the error shows the token: %v", err)
			}
		})
	}
}

// released returns the key that version 0.1.0 derives from a file with one token.
func released(t *testing.T, content, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, []byte(strings.TrimSpace(content)), nil, "mainstem "+purpose, 32)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func hasKey(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

func TestVariantsOfAFileHaveTheSameTokens(t *testing.T) {
	first, second := jointoken.New(), jointoken.New()
	for _, text := range []string{first + "\n", first + "\n" + second + "\n"} {
		clean, _ := jointoken.Parse([]byte(text))
		for name, content := range textfiletest.Variants(text) {
			tokens, err := jointoken.Parse([]byte(content))
			if err != nil || !bytes.Equal(tokens.Derive("admin")[0], released(t, first, "admin")) {
				t.Fatalf("%s: got %v, or another admin token", name, err)
			}
			own, other := tokens.DeriveForNodes("peer"), clean.DeriveForNodes("peer")
			if connects := hasKey(own, other[0]) && hasKey(other, own[0]); connects != (tokens.Warning == "") ||
				!connects && strings.Contains(name, "mark") {
				t.Errorf("%s: connects to a node with a clean file: %v; warning: %q", name, connects, tokens.Warning)
			}
		}
	}
}

func TestAFileThatIsNotPlainTextIsRefused(t *testing.T) {
	files := textfiletest.Unsupported(jointoken.New() + "\n")
	files["RTF"] = `{\rtf1\ansi\ansicpg1252\cocoartf2761` + "\n" + jointoken.New() + "}"
	for name, content := range files {
		if _, err := jointoken.Parse([]byte(content)); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func TestFilesOfTheLastReleaseKeepTheirKeys(t *testing.T) {
	token := jointoken.New()
	for name, content := range map[string]string{
		"mark":             "\uFEFF" + token + "\r\n",
		"UTF-16":           textfiletest.Variants(token)["UTF-16"],
		"random bytes":     token[:20] + "\xff\r\x00" + token[20:],
		"zero-width space": token + "\u200b",
		"quotation marks":  `"` + token + `"`,
	} {
		tokens, err := jointoken.Parse([]byte(content))
		if err != nil || !bytes.Equal(tokens.DeriveForNodes("peer")[0], released(t, content, "peer")) {
			t.Fatalf("%s: got %v, or a key that the other nodes reject", name, err)
		}
		if !hasKey(tokens.Derive("admin"), released(t, content, "admin")) {
			t.Errorf("%s: the previous admin token is invalid", name)
		}
		if (tokens.Warning == "") != (name == "mark") || strings.Contains(tokens.Warning, token[:8]) {
			t.Errorf("%s: got the warning %q", name, tokens.Warning)
		}
	}
}
