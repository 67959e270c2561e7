package deploy

import (
	"bytes"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const (
	chart   = "../../deploy/helm/mainstem"
	release = "mainstem"
	// kubeVersion is the version of the API server in setup.sh.
	kubeVersion = "1.34.3"
)

var tools = flag.String("tools", "", "directory of the programs, which setup.sh path prints")

// tool returns the path of a program, or skips the test.
func tool(t *testing.T, name string) string {
	t.Helper()
	if *tools == "" {
		t.Skip("this test runs with the flag -tools; run make test SUITE=chart")
	}
	return harness.Need(t, filepath.Join(*tools, name))
}

// run runs a program and returns its standard output. The error contains its standard error.
func run(input, path string, args ...string) (string, error) {
	cmd := exec.Command(path, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s %s: %w: %s", filepath.Base(path), strings.Join(args, " "), err,
			stderr.String())
	}
	return stdout.String(), nil
}

// renderings has the results of render by values. Several tests check the same values.
var renderings = map[string]string{}

// render renders the chart with values as for an upgrade, which includes the hooks. Without an API server, an upgrade has no
// generated key.
func render(t *testing.T, values string) string {
	t.Helper()
	if _, ok := renderings[values]; !ok {
		out, err := tryRender(t, values)
		if err != nil {
			t.Fatal(err)
		}
		renderings[values] = out
	}
	return renderings[values]
}

func tryRender(t *testing.T, values string) (string, error) {
	t.Helper()
	return run(values, tool(t, "helm"), "template", release, chart, "--namespace", "streams",
		"--kube-version", kubeVersion, "--is-upgrade", "--set", "auth.generateKey=false", "--values", "-")
}
