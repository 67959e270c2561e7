package applications

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// releases has the commit of each release that has a folder of applications.
var releases = map[string]string{"0.3.0": "82e47314", "0.4.0": "224a57c2", "0.5.0": "f8ea14a8", "0.6.0": "f94f4d4c"}

// A language has applications, which match the pattern in the folder of a release.
type language struct {
	name, pattern string
	// install prepares the package of a source tree for the applications.
	install func(t *testing.T, source string) launcher
}

// A launcher returns the command line of an application, such as 0.3.0/bank.py.
type launcher func(t *testing.T, application string) []string

var languages = []language{
	{"javascript", "*.mjs", installJavaScript},
	{"python", "*.py", installPython},
	{"go", "*/main.go", installGo},
}

func TestToday(t *testing.T) {
	harness.Require(t)
	for _, l := range languages {
		t.Run(l.name, func(t *testing.T) {
			harness.Parallel(t, harness.Busy)
			l.run(t, harness.Root(t), harness.Binary(t), expectedFailures, slices.Sorted(maps.Keys(releases))...)
		})
	}
}

func TestOwnRelease(t *testing.T) {
	harness.ReleaseTier(t)
	harness.Require(t)
	for _, l := range languages {
		t.Run(l.name, func(t *testing.T) {
			harness.Parallel(t, harness.Busy)
			for _, release := range slices.Sorted(maps.Keys(releases)) {
				source, program := harness.BuildRelease(t, releases[release])
				l.run(t, source, program, nil, release)
			}
		})
	}
}

// run runs the applications of some releases with the package in source, and with a program.
func (l language) run(t *testing.T, source, program string, expected []failure, releases ...string) {
	launch := l.install(t, source)
	for _, release := range releases {
		applications, _ := filepath.Glob(filepath.Join(release, l.pattern))
		if len(applications) == 0 {
			t.Errorf("the folder %s has no application that matches %s", release, l.pattern)
		}
		for _, application := range applications {
			application = strings.TrimSuffix(application, "/main.go")
			t.Run(application, func(t *testing.T) {
				output := runApplication(t, program, release, launch(t, application))
				for _, problem := range judge(application, output, expected) {
					t.Error(problem)
				}
			})
		}
	}
}

// runApplication starts a node, runs a command line against it, and returns its standard output.
func runApplication(t *testing.T, program, release string, line []string) string {
	dir := harness.Dir(t)
	writeKeyPair(t, dir)
	harness.Output(t, dir, "sh", "-c", `"$0" auth new-key --name backend --scopes read,append,create,delete,subscribe \
		--streams 'users/**,teams/**,runs/**,_wakes/*' >keys.toml 2>backend.key`, program)
	must(t, os.Symlink(program, filepath.Join(dir, "mainstem")))
	node := harness.NewNode(t, dir, "node")
	node.Program = program
	node.Args = []string{"--config", here(t, release, "node.toml"),
		"--auth-keys", filepath.Join(dir, "keys.toml"), "--auth-jwt-key", filepath.Join(dir, "public.pem")}
	node.Start()
	node.WaitReady()

	ctx, cancel := context.WithTimeout(t.Context(), harness.Limit(time.Minute))
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(os.Environ(), "DS_URL="+node.URL(), "PATH="+dir+":"+os.Getenv("PATH"),
		"DS_TOKEN="+strings.TrimSpace(readFile(t, filepath.Join(dir, "backend.key"))))
	t.Cleanup(func() { harness.PrintOnFailure(t, "the application", stderr.String()) })
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("the application has not reached its end: %v\n%s", err, output)
	}
	return string(output)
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

// installJavaScript builds the package, and copies the applications into it. There, Node.js resolves the name of the
// package through its exports.
func installJavaScript(t *testing.T, source string) launcher {
	dir, modules := t.TempDir(), harness.Need(t, "sdk/js/node_modules")
	node := strings.TrimSpace(harness.Output(t, harness.Root(t), "sdk/js/setup.sh", "node"))
	harness.Output(t, filepath.Join(source, "sdk/js"), "cp", "-R",
		"src", "package.json", "tsconfig.json", "tsconfig.build.json", here(t), dir)
	must(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	// Without declarations, tsc need not read the types of the frameworks.
	harness.Output(t, dir, node, "node_modules/typescript/bin/tsc", "--project", "tsconfig.build.json",
		"--declaration", "false", "--noResolve")
	return func(_ *testing.T, application string) []string {
		return []string{node, filepath.Join(dir, "applications", application)}
	}
}

func installPython(t *testing.T, source string) launcher {
	python := harness.Need(t, "sdk/python/.venv/bin/python")
	path := filepath.Join(source, "sdk/python/src") + ":" + here(t, "scenario")
	return func(t *testing.T, application string) []string {
		// Without bytecode, each application would compile the frameworks again.
		return []string{"env", "PYTHONPATH=" + path, "PYTHONDONTWRITEBYTECODE=", python, here(t, application)}
	}
}

// installGo builds each application in the module of source, to which an overlay adds it.
func installGo(_ *testing.T, source string) launcher {
	return func(t *testing.T, application string) []string {
		const folder = "test/applications/"
		dir, texts := t.TempDir(), map[string]string{}
		for _, file := range []string{application + "/main.go", "scenario/scenario.go"} {
			texts[folder+file] = readFile(t, file)
		}
		overlay, err := harness.Overlay(source, dir, texts)
		must(t, err)
		program := filepath.Join(dir, "application")
		harness.Output(t, source, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w",
			"-overlay", overlay, "-o", program, "./"+folder+application)
		return []string{program}
	}
}

// here returns the absolute path of a file in this folder.
func here(t *testing.T, names ...string) string {
	return filepath.Join(harness.Root(t), "test/applications", filepath.Join(names...))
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
