package manual

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// goSampleFrame turns the Go sample of the README into a program. Its arguments are the module and the sample.
const goSampleFrame = `package main

import (
	"context"
	"fmt"

	"%s/client"
)

func main() {
	if err := run(context.Background()); err != nil {
		panic(err)
	}
}

func run(ctx context.Context) error {
%s
	return nil
}
`

// TestGoSampleOfTheReadmeInTheDocumentation checks that the sample prints its own message and a later one, and that it
// ends with its stream.
func TestGoSampleOfTheReadmeInTheDocumentation(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	harness.Need(t, "go")
	node := harness.StartCluster(t, 1).Nodes[0]
	sample := startGoSample(t, node.Addr)
	sample.await(t, "paid")
	headers := harness.Headers("Content-Type", "application/json", "Stream-Closed", "true")
	a, err := node.Client().Append("orders/7", headers, `"shipped"`)
	if err != nil || a.Status != http.StatusNoContent {
		t.Fatalf("got %v, %v, want status 204", a, err)
	}
	code, err := sample.Wait(docCommandWithin)
	if got := sample.await(t, "shipped"); err != nil || code != 0 || strings.TrimSpace(got) != "paid\nshipped" {
		t.Fatalf("got %q and exit code %d, %v, want paid, shipped and 0", got, code, err)
	}
}

// startGoSample builds the Go sample of the README for the node at addr, and starts it.
func startGoSample(t *testing.T, addr string) terminal {
	t.Helper()
	blocks := readExamples(t, "README.md")
	i := slices.IndexFunc(blocks, func(e example) bool { return e.language == "go" })
	if i < 0 {
		t.Fatal("README.md has no sample in Go")
	}
	program := filepath.Join(t.TempDir(), "sample")
	source := fmt.Sprintf(goSampleFrame, harness.Module(t), strings.ReplaceAll(blocks[i].text, "127.0.0.1:4437", addr))
	if err := os.WriteFile(program+".go", []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return startTerminal(t, "exec '"+program+"'")
}

// TestReadmeInstallsLikeTheGuide checks that the README starts a node without Go with the commands of the guide,
// which test/deploy runs against the files of a release.
func TestReadmeInstallsLikeTheGuide(t *testing.T) {
	guide := strings.Split(readDoc(t, "docs/guides/install.md"), "\n")
	blocks := readExamples(t, "README.md")
	for _, name := range []string{"uvx", "npx"} {
		i := slices.IndexFunc(blocks, func(e example) bool { return e.mode == name })
		if i < 0 {
			t.Fatalf("README.md has no block %s", name)
		}
		for command := range strings.SplitSeq(blocks[i].text, "\n") {
			if !slices.Contains(guide, command) {
				t.Errorf("docs/guides/install.md lacks the command %q of README.md", command)
			}
		}
	}
}
