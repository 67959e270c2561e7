package manual

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

const hostArchive = "mainstem_1.2.3_" + runtime.GOOS + "_" + runtime.GOARCH + ".tar.gz"

// newRelease returns a directory with the files that install.sh needs. Package test/deploy tests the files
// of make release.
func newRelease(t *testing.T, program string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("sh", "-ec", `cp "$1" mainstem; cp "$2/deploy/install.sh" .
		tar -cf - mainstem | gzip -1 > "$3"
		{ sha256sum "$3" || shasum -a 256 "$3"; } > checksums.txt`, "sh", program, harness.Root(t), hostArchive)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

func TestReadmeTourInTheDocumentation(t *testing.T) {
	harness.Quick(t, harness.Waiting)
	runTour(t, "bash")
}

func TestReadmeTourInTheDocumentationWithZsh(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	runTour(t, "zsh")
}

func runTour(t *testing.T, shell string) {
	harness.Need(t, shell)
	server := httptest.NewServer(http.FileServer(http.Dir(newRelease(t, harness.Binary(t)))))
	defer server.Close()
	out, err := exec.Command("../tour.sh", server.URL, shell, harness.FreeAddr(t)).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestInstallScriptRejectsInvalidReleases(t *testing.T) {
	sum := fmt.Sprintf("%x  ", sha256.Sum256(nil))
	for name, c := range map[string]struct{ file, content, want string }{
		"changed archive":  {hostArchive, "changed", "is wrong"},
		"changed checksum": {"checksums.txt", sum + hostArchive, "is wrong"},
		"empty checksum":   {"checksums.txt", "  " + hostArchive, "has no program"},
		"other platform":   {"checksums.txt", sum + "mainstem_1.2.3_plan9_386.tar.gz", "has no program"},
		"path in the name": {"checksums.txt", sum + "mainstem_/../../" + hostArchive, "has no program"},
		"missing archive":  {"checksums.txt", sum + strings.Replace(hostArchive, "1.2.3", "2.0.0", 1), "cannot get"},
	} {
		release, target := newRelease(t, os.DevNull), t.TempDir()
		if err := os.WriteFile(filepath.Join(release, c.file), []byte(c.content+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", filepath.Join(release, "install.sh"), release, target).CombinedOutput()
		if files, _ := os.ReadDir(target); err == nil || len(files) > 0 || !strings.Contains(string(out), c.want) {
			t.Errorf("%s: got %q, error %v and files %v, want %q and no files", name, out, err, files, c.want)
		}
	}
}

// terminal is a shell command that runs in the root of the repository.
type terminal struct {
	*harness.Process
	log string
}

func startTerminal(t *testing.T, command string, env ...string) terminal {
	t.Helper()
	log := filepath.Join(t.TempDir(), "output")
	p, err := harness.StartProcess(log, env, "bash", "-ec", "cd ../..\n"+command)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Signal(syscall.SIGTERM) // cluster.sh then stops its nodes
		p.Wait(time.Minute)
		p.Kill()
		harness.PrintOnFailure(t, command, harness.LogTail(log, 100))
	})
	return terminal{p, log}
}

// await returns the output as soon as it contains want.
func (s terminal) await(t *testing.T, want string) (output string) {
	t.Helper()
	harness.Eventually(t, time.Minute, want, func() error {
		if output = harness.LogTail(s.log, 100); !strings.Contains(output, want) {
			return errors.New("the output does not contain this text")
		}
		return nil
	})
	return output
}

// TestMakeCluster starts the script of make cluster while one port is in use. Then it starts the script
// again, and runs the commands that the script prints.
func TestMakeCluster(t *testing.T) {
	harness.Quick(t, harness.Waiting)
	var addrs []string
	for range 9 {
		addrs = append(addrs, harness.FreeAddr(t))
	}
	env := []string{"CLUSTER_DIR=" + harness.Dir(t),
		"CLUSTER_PORTS=" + strings.ReplaceAll(strings.Join(addrs, " "), "127.0.0.1:", "")}
	checkEnd := func(s terminal, want int) {
		t.Helper()
		if code, err := s.Wait(time.Minute); err != nil || code != want {
			t.Fatalf("got exit code %d, %v, want %d", code, err, want)
		}
		for _, addr := range []string{addrs[0], addrs[3], addrs[6]} {
			if c, err := net.Dial("tcp", addr); err == nil {
				c.Close()
				t.Fatalf("a node still listens on %s", addr)
			}
		}
	}
	other, err := net.Listen("tcp", addrs[4])
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	failed := startTerminal(t, "exec deploy/cluster.sh", env...)
	failed.await(t, "Node n2 cannot start")
	checkEnd(failed, 1)
	other.Close()

	cluster := startTerminal(t, "exec deploy/cluster.sh", env...)
	blocks := regexp.MustCompile(`(?m)(^  (export |bin/|kill ).*\n)+`).FindAllString(cluster.await(t, "Ctrl-C"), -1)
	if len(blocks) != 2 {
		t.Fatalf("got the commands %q, want two blocks", blocks)
	}
	startTerminal(t, "exec deploy/cluster.sh", env...).await(t, "another server uses")
	const tail = "bin/mainstem stream tail"
	reader := startTerminal(t, strings.Replace(blocks[0], tail, "echo the tail starts; "+tail, 1))
	if got := reader.await(t, "the tail starts"); !strings.Contains(got, "1 of 3 nodes may fail") {
		t.Fatalf("the first status is %s", got)
	}
	startTerminal(t, blocks[1])
	reader.await(t, "Still here")
	cluster.Signal(syscall.SIGTERM)
	checkEnd(cluster, 0)
}
