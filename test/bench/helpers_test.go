package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

// The names of two figures in Result.Rates.
const (
	serverCPU      = "CPU time"
	applicationCPU = "CPU time of the application"
)

// newKey returns an API key, and its entry in the file of keys.
func newKey(t *testing.T, scopes, streams string) (key, entry string) {
	var created struct{ Key, Entry string }
	text := output(t, harness.Binary(t), "auth", "new-key", "--json", "--name", "bench", "--scopes", scopes, "--streams", streams)
	if err := json.Unmarshal([]byte(text), &created); err != nil {
		t.Fatal(err)
	}
	return created.Key, created.Entry
}

func writeFile(t *testing.T, dir, name, text string) (path string) {
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// output runs a program in the root of the repository.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = harness.Root(t), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}

// awaitRest waits until the compactions after a load have ended.
func awaitRest(t *testing.T, s running) {
	const interval = 500 * time.Millisecond
	harness.Eventually(t, 2*time.Minute, "an idle server", func() error {
		before := cpuTimeOf(s.pids)
		if time.Sleep(interval); cpuTimeOf(s.pids)-before > time.Duration(len(s.pids))*interval/20 {
			return errors.New("it still works")
		}
		return nil
	})
}

func orderStream(n int) string { return fmt.Sprint("orders/", n) }

// metricSum returns the sum of all series of a metric.
func metricSum(t *testing.T, n node, name string) float64 {
	return sumOf(string(download(t, n, "/metrics")), name)
}

// sumOf returns this sum for the text of all metrics.
func sumOf(metrics, name string) (sum float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			fields := strings.Fields(line)
			v, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
			sum += v
		}
	}
	return sum
}

// download returns a page of the admin port. Any goroutine can call it.
func download(t *testing.T, n node, path string) []byte {
	token, err := os.ReadFile(filepath.Join(n.dir, harness.AdminTokenFile))
	if err != nil {
		t.Error(err)
		return nil
	}
	c := harness.NewClient(n.admin)
	defer c.CloseIdle()
	a, err := c.Do(t.Context(), http.MethodGet, path, harness.Headers("Authorization", "Bearer "+strings.TrimSpace(string(token))), nil)
	if err != nil || a.Status != http.StatusOK {
		t.Errorf("%s: got %v, %v", path, a, err)
	}
	return a.Body
}

func warmupOf(c bench.Config) time.Duration {
	if c.Warmup == 0 {
		return bench.Defaults(c.Scenario).Warmup
	}
	return max(c.Warmup, 0)
}

// extractPackage returns a directory with the package of a commit. It uses the dependencies of this checkout.
func extractPackage(t *testing.T, commit string) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "package.tar")
	output(t, "git", "archive", "--output", archive, commit+":sdk/js")
	output(t, "tar", "-C", dir, "-xf", archive)
	if err := os.Symlink(filepath.Join(harness.Root(t), "sdk", "js", "node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return dir
}
