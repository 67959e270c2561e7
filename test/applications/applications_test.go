package applications

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// steps change the applications as the changelog tells their authors to. Each release begins with none.
var steps = harness.UpgradeSteps{
	{Changelog: "`subscription delete`", Edit: harness.Edit{File: "javascript/consumers.mjs",
		Before: `"delete", "news", "--force")`, After: `"delete", "news", "--force", "--yes")`}},
}

// An installer prepares the application in a copy of this folder for the package in source, and returns its command line.
type installer func(t *testing.T, source, folder string) []string

var languages = map[string]installer{"javascript": installJavaScript, "python": installPython, "go": installGo}

func TestEachStepIsInTheChangelog(t *testing.T) { steps.CheckChangelog(t) }

// TestNewServer is the state of an application after the upgrade of its nodes.
func TestNewServer(t *testing.T) {
	forEachLanguage(t, func(t *testing.T, install installer) {
		source, _ := harness.BuildPreviousRelease(t)
		run(t, harness.Binary(t), install(t, source, copyFolder(t, steps.WithoutLibraries())))
	})
}

func TestNewServerAndLibraries(t *testing.T) {
	forEachLanguage(t, func(t *testing.T, install installer) {
		run(t, harness.Binary(t), install(t, harness.Root(t), copyFolder(t, steps)))
	})
}

// TestOwnRelease is the control, which shows that the applications are those of the previous release.
func TestOwnRelease(t *testing.T) {
	tiers.Require(t, tiers.Release)
	forEachLanguage(t, func(t *testing.T, install installer) {
		source, program := harness.BuildPreviousRelease(t)
		run(t, program, install(t, source, copyFolder(t, nil)))
	})
}

func forEachLanguage(t *testing.T, test func(*testing.T, installer)) {
	harness.Require(t)
	harness.NeedHistory(t)
	t.Parallel()
	for name, install := range languages {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Busy)
			test(t, install)
		})
	}
}

// copyFolder returns a copy of this folder in which the steps have been followed.
func copyFolder(t *testing.T, steps harness.UpgradeSteps) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(".")))
	for _, step := range steps {
		path := filepath.Join(dir, step.File)
		must(t, os.WriteFile(path, []byte(step.Follow(t, readFile(t, path))), 0o644))
	}
	return dir
}

// run runs an application, whose output has a line of JSON for each check.
func run(t *testing.T, program string, line []string) {
	output := runApplication(t, program, line)
	if output == "" {
		t.Error("the application has checked nothing")
	}
	for line := range strings.Lines(output) {
		var result struct {
			Check     string
			Got, Want any
		}
		if err := json.Unmarshal([]byte(line), &result); err != nil || result.Want == nil {
			t.Errorf("this line is not a check with a wanted result: %s", line)
		} else if !reflect.DeepEqual(result.Got, result.Want) {
			t.Errorf("%s: got %v, want %v", result.Check, result.Got, result.Want)
		}
	}
}

// runApplication starts a node, runs a command line against it, and returns its standard output.
func runApplication(t *testing.T, program string, line []string) string {
	dir := harness.Dir(t)
	writeKeyPair(t, dir)
	harness.Output(t, dir, "sh", "-c", `"$0" auth new-key --name backend --scopes read,append,create,delete,subscribe \
		--streams 'users/**,teams/**,runs/**,_wakes/*' >keys.toml 2>backend.key`, program)
	must(t, os.Symlink(program, filepath.Join(dir, "mainstem")))
	node := harness.NewNode(t, dir, "node")
	node.Program = program
	node.Args = []string{"--config", filepath.Join(harness.Root(t), "test/applications/node.toml"),
		"--auth-keys", filepath.Join(dir, "keys.toml"), "--auth-jwt-key", filepath.Join(dir, "public.pem")}
	node.Start()
	node.WaitReady()

	var stderr strings.Builder
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(os.Environ(), "DS_URL="+node.URL(), "PATH="+dir+":"+os.Getenv("PATH"),
		"DS_TOKEN="+strings.TrimSpace(readFile(t, filepath.Join(dir, "backend.key"))))
	t.Cleanup(func() { harness.PrintOnFailure(t, "the application", stderr.String()) })
	output, err := harness.OutputOfSteps(cmd, harness.Limit(time.Minute))
	if err != nil {
		t.Fatalf("the application has not reached its end: %v\n%s", err, output)
	}
	return output
}

func writeKeyPair(t *testing.T, dir string) {
	write := func(name, kind string, marshal func(any) ([]byte, error), key any) {
		der, err := marshal(key)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	write("public.pem", "PUBLIC KEY", x509.MarshalPKIXPublicKey, public)
	write("private.pem", "PRIVATE KEY", x509.MarshalPKCS8PrivateKey, private)
}

// installJavaScript turns the folder into the package. There, Node.js resolves the name of the package through its exports.
func installJavaScript(t *testing.T, source, folder string) []string {
	return []string{harness.BuildJavaScript(t, source, folder), filepath.Join(folder, "javascript/main.mjs")}
}

func installPython(t *testing.T, source, folder string) []string {
	path := filepath.Join(source, "sdk/python/src") + ":" + filepath.Join(folder, "scenario")
	// Without bytecode, each run would compile the frameworks again.
	return []string{"env", "PYTHONPATH=" + path, "PYTHONDONTWRITEBYTECODE=", harness.Need(t, "sdk/python/.venv/bin/python"),
		filepath.Join(folder, "python/main.py")}
}

// installGo builds the application in the module of source, to which an overlay adds it.
func installGo(t *testing.T, source, folder string) []string {
	const place = "test/applications/"
	files, _ := fs.Glob(os.DirFS(folder), "*/*.go") // The pattern is valid.
	texts := map[string]string{}
	for _, file := range files {
		texts[place+file] = readFile(t, filepath.Join(folder, file))
	}
	overlay, err := harness.Overlay(source, folder, texts)
	must(t, err)
	program := filepath.Join(folder, "application")
	harness.Output(t, source, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w",
		"-overlay", overlay, "-o", program, "./"+place+"go")
	return []string{program}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
