package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/node/settings"
)

const (
	keyVariable = "DS_AUTH__API_KEY="
	oneKey      = mark + "-0123456789_abcdefg=" // has the shortest length
)

func TestKeyOfAVariableHasAllRightsOnStreams(t *testing.T) {
	p, base := devWith(t, []string{keyVariable + " " + oneKey + "\r\n"}, "--profile", "prod", "--data-dir", t.TempDir(),
		"--allow-wildcard-cors", "--log-level", "debug")
	with := "?token=" + oneKey
	mustDo(t, http.MethodPut, base+"/a/b", "text/plain", "", http.StatusUnauthorized)
	mustDo(t, http.MethodPut, base+"/a/b"+with+"x", "text/plain", "", http.StatusUnauthorized)
	mustDo(t, http.MethodPut, base+"/a/b"+with, "text/plain", "", http.StatusCreated)
	mustDo(t, http.MethodPost, base+"/a/b"+with, "text/plain", "hello", http.StatusNoContent)
	if status, body := getWith(t, base+"/a/b", oneKey); status != http.StatusOK || body != "hello" {
		t.Fatalf("got %d %q, want the data", status, body)
	}
	mustDo(t, http.MethodPut, base+"/__ds/subscriptions/s"+with, "application/json",
		`{"type":"pull-wake","pattern":"a/*","wake_stream":"wakes"}`, http.StatusCreated)
	mustDo(t, http.MethodDelete, base+"/a/b"+with, "", "", http.StatusNoContent)
	status, body := getWith(t, strings.TrimSuffix(base, "/stream")+"/cluster/config", oneKey)
	if status != http.StatusForbidden {
		t.Errorf("got %d %s for an administrative request, want 403", status, body)
	}
	checkUnmarked(t, "the log", p.stderr.String()+p.stdout.String())
	if strings.Contains(p.stderr.String(), "every client") {
		t.Errorf("the log reports open access: %s", p.stderr.String())
	}
}

func TestKeyOfAVariableOutlivesChangesOfTheKeyFile(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys.toml")
	other := addKey(t, keys, "--name", "app", "--scopes", "read")
	_, base := devWith(t, []string{keyVariable + oneKey}, "--auth-keys", keys)
	accepts := func(key string) bool { status, _ := getWith(t, base+"/a", key); return status == http.StatusNotFound }
	if !accepts(oneKey) || !accepts(other) {
		t.Fatal("the node does not accept both keys")
	}
	if err := os.WriteFile(keys, []byte("# no keys\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the removal of the key", func() bool { return !accepts(other) })
	if !accepts(oneKey) {
		t.Error("the key of the variable was removed too")
	}
}

func TestUnusableKeyOfAVariableIsExplained(t *testing.T) {
	for key, want := range map[string]string{
		oneKey[:31]:              "at least 32 characters",
		" \n":                    "at least 32 characters",
		`"` + oneKey + `"`:       "quotation marks",
		"'" + oneKey + "'\n":     "quotation marks",
		"“" + oneKey + "”":       "typographic quotation mark",
		oneKey + "\u200b":        "zero-width space",
		"Bearer " + oneKey:       "a space",
		oneKey + "\n" + oneKey:   "a line break",
		"${{ " + oneKey + " }}":  "not replaced",
		oneKey + "-of-the-admin": "cluster.admin_token",

		"use-a-random-text-in-place-of-this-one": "everyone knows it",
	} {
		environ := []string{keyVariable + key, "DS_CLUSTER__ADMIN_TOKEN=" + oneKey + "-of-the-admin"}
		out, errOut, code := runWith(t, environ, "config", "check", "--data-dir", t.TempDir())
		if code == 0 || !strings.Contains(errOut, "auth.api_key") || !strings.Contains(errOut, want) {
			t.Errorf("%q: got the code %d and %q, want %q", key, code, errOut, want)
		}
		checkUnmarked(t, "the error", out+errOut)
	}
}

func TestAdministrationNamesTheVariableThatHidesTheAdminToken(t *testing.T) {
	_, base := devWith(t, []string{keyVariable + oneKey})
	const hint = "the token in DS_TOKEN"
	for _, line := range []string{"cluster status", "doctor"} {
		args := append(strings.Fields(line), "--url", base)
		if out, errOut, code := runWith(t, []string{"DS_TOKEN=" + oneKey}, args...); code == 0 || !strings.Contains(out+errOut, hint) {
			t.Errorf("%s: got the code %d and %q, want %q", line, code, out+errOut, hint)
		}
		if out, errOut, code := runWith(t, nil, append(args, "--token", oneKey)...); code == 0 || strings.Contains(out+errOut, hint) {
			t.Errorf("%s --token: got the code %d and %q, want a refusal without the variable", line, code, out+errOut)
		}
	}
	if _, errOut, code := runWith(t, nil, "cluster", "status", "--url", base); code != 0 {
		t.Errorf("the remedy fails: %s", errOut)
	}
}

func TestGreetingSaysWhenItsCommandsNeedAKey(t *testing.T) {
	for _, key := range []string{"", oneKey} {
		var cfg settings.Config
		cfg.Auth.APIKeys.Key = key
		text := greeting("http://127.0.0.1:4437", cfg, "data", "token")
		if strings.Contains(text, "Authorization: Bearer") != (key != "") || strings.Contains(text, oneKey) {
			t.Errorf("with the key %q, the greeting is %q", key, text)
		}
	}
}
