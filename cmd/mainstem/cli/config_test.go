package cli

import (
	"os"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/internal/textfile/textfiletest"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestConfigCommandsDoNotStartANode(t *testing.T) {
	harness.InDirWith(t,
		map[string]string{"config/default.toml": "[cluster]\njoin = [\"localhost:1\", \"localhost:2\"]\nadmin_token = " +
			"\"swordfish-swordfish\"\n"})
	out, errOut, code := runCommand(t, []string{"DS_SERVER__BIND_ADDRESS=127.0.0.1:9"}, "config", "show", "--sources",
		"--data-dir=d", "--node-id=n")
	if code != 0 {
		t.Fatalf("exit %d: %s", code, errOut)
	}
	for _, want := range []string{
		`cluster.join = ["localhost:1", "localhost:2"]`, "# config/default.toml", `server.bind_address = "127.0.0.1:9"`,
		"# DS_SERVER__BIND_ADDRESS", "# --data-dir", "raft.snapshot_threshold = 8192", "# default",
		`cluster.admin_token = "(hidden)"`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
	if strings.Contains(out, "swordfish-swordfish") {
		t.Error("the output contains the secret")
	}
	if out, errOut, code := runCommand(t, nil, "config", "check"); code != 1 ||
		!strings.Contains(errOut, "[validate_config] storage.data_dir (--data-dir)") {
		t.Errorf("check without a data directory: exit %d, %q, %q", code, out, errOut)
	}
	if out, errOut, code := runCommand(t, nil, "config", "check", "--data-dir=d", "--allow-anonymous"); code != 0 ||
		out != "ok (profile default)\n" {
		t.Errorf("check: exit %d, %q, %q", code, out, errOut)
	}
	if _, err := os.Stat("d"); !os.IsNotExist(err) {
		t.Error("the data directory was created")
	}
}

func TestConfigShowPrintsAValidConfigFile(t *testing.T) {
	harness.InDirWith(t, nil)
	args := []string{"--data-dir=d", "--node-id=n", "--join=localhost:1,localhost:2", "--long-poll-timeout=3s",
		"--max-body-bytes=2MiB", "--allow-anonymous"}
	out, errOut, code := runCommand(t, nil, append([]string{"config", "show"}, args...)...)
	if code != 0 {
		t.Fatal(errOut)
	}
	harness.InDirWith(t, map[string]string{"own.toml": out})
	again, errOut, code := runCommand(t, nil, "config", "show", "--config=own.toml")
	if code != 0 || again != out {
		t.Fatalf("exit %d, %s; got\n%s\nwant\n%s", code, errOut, again, out)
	}
}

func TestConfigCheckNotesOldNames(t *testing.T) {
	harness.InDirWith(t, nil)
	_, errOut, code := runCommand(t, []string{"DS_SERVER__PORT=9"}, "config", "check", "--data-dir=d", "--allow-anonymous")
	if code != 0 || !strings.Contains(errOut, "note: DS_SERVER__PORT") {
		t.Errorf("config check: exit %d, %q", code, errOut)
	}
}

func TestUsualSpellingsOfSettings(t *testing.T) {
	harness.InDirWith(t, nil)
	out := mustRun(t, []string{"DS_HTTP__ALLOW_WILDCARD_CORS=TRUE", "DS_OBSERVABILITY__LOG_FORMAT=JSON\r"},
		"config show --state-offsets true --console Off --allow-anonymous --data-dir d --log-level WARNING")
	for _, want := range []string{"http.allow_wildcard_cors = true", `log_format = "json"`, "http.state_offsets = true",
		"console.enabled = false", "auth.allow_anonymous = true", `log_level = "warn"`} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing", want)
		}
	}
}

func TestConfigCheckLoadsTheFilesOfANode(t *testing.T) {
	tiers.Require(t, tiers.CI)
	authority := harness.NewAuthority(t)
	cert, key := authority.Issue(nil, "127.0.0.1")
	_, entry, err := auth.NewAPIKey("a", []string{"read"}, []string{"**"})
	if err != nil {
		t.Fatal(err)
	}
	secret := strings.Repeat("0f", 32) + "\n"
	clean := map[string]string{
		"tls-cert": string(cert), "tls-key": string(key), "tls-client-ca": string(cert), "auth-jwt-key": string(cert),
		"peer-tls-cert": string(cert), "peer-tls-key": string(key), "peer-tls-ca": string(cert), "auth-keys": entry,
		"join-token-file": secret, "auth-signed-url-secrets": secret, "webhooks-key-encryption-key-file": secret,
		"auth-jwks": `{"keys":[{"kty":"oct","k":"` + secret[:64] + `"}]}` + "\n",
	}
	args := strings.Fields("config check --data-dir=d --node-id=n --transport-mode=mtls --peer-tls=permissive")
	for flag := range clean {
		args = append(args, "--"+flag+"="+flag+".txt")
	}
	check := func(change func(flag, text string) string) (errOut string, code int) {
		files := map[string]string{}
		for flag, text := range clean {
			if text = change(flag, text); text != "" {
				files[flag+".txt"] = text
			}
		}
		harness.InDirWith(t, files)
		_, errOut, code = runCommand(t, nil, args...)
		return errOut, code
	}
	for name := range textfiletest.Variants("") {
		if errOut, code := check(func(_, text string) string { return textfiletest.Variants(text)[name] }); code != 0 {
			t.Errorf("%s: %s", name, errOut)
		}
	}
	for invalid := range clean {
		for content, want := range map[string]string{"": "no such file", "“sword”\n": "typographic quotation mark",
			`{\rtf1\ansi\ansicpg1252\cocoartf2761` + "\n" + strings.Repeat("sword", 8) + "}": "rich text"} {
			errOut, code := check(func(flag, text string) string { return map[bool]string{true: content, false: text}[flag == invalid] })
			if code != 1 || !strings.Contains(errOut, invalid+".txt") || !strings.Contains(errOut, want) ||
				strings.Contains(errOut, "sword") {
				t.Errorf("--%s with %q: got code %d, %s", invalid, content, code, errOut)
			}
		}
	}
}

func TestCommandsReplaceTheTildeInPaths(t *testing.T) {
	harness.InDirWith(t, nil)
	home := t.TempDir()
	mustRun(t, []string{"HOME=" + home}, "cluster new-token --file=~/token")
	if _, err := os.Stat(home + "/token"); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"recover plan ~/none", "recover resync --data-dir=~/none"} {
		if _, errOut, _ := runCommand(t, []string{"HOME=" + home}, strings.Fields(line)...); !strings.Contains(errOut, home+"/none") {
			t.Errorf("%s: got %s", line, errOut)
		}
	}
}

func TestConfigCheckExaminesThePathOfTheData(t *testing.T) {
	harness.InDirWith(t, map[string]string{"file": "x"})
	for path, want := range map[string]struct {
		code int
		says string
	}{
		"new/data": {0, ""}, ".": {0, ""}, "file": {1, "not a directory"}, "file/data": {1, "not a directory"},
		"$HOME/data": {0, "literally"}, `"/data"`: {0, "literally"}, "~bob/data": {0, "literally"}, "/data ": {0, "literally"},
	} {
		_, errOut, code := runCommand(t, nil, "config", "check", "--node-id=n", "--allow-anonymous", "--data-dir", path)
		if code != want.code || !strings.Contains(errOut, want.says) || want.says == "" && errOut != "" {
			t.Errorf("%s: got code %d, %q, want %v", path, code, errOut, want)
		}
	}
}
