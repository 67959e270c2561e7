package bench

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

// This file has the loads that need more than bench.Run. Each adds its figures to Result.Rates.

// runProfiled adds the CPU time of an append in the goroutine that applies, and in the writes to the
// database. It takes a CPU profile of the node, which every version offers.
func runProfiled(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	c.Duration = max(c.Duration, time.Second).Round(time.Second)
	var profile chan []byte
	c.Progress = func(step string, _ float64) {
		if step == "measure" && profile == nil {
			profile = make(chan []byte, 1)
			go func() {
				profile <- download(t, s.nodes[0], fmt.Sprintf("/debug/pprof/profile?seconds=%.0f", c.Duration.Seconds()))
			}()
		}
	}
	r, err := bench.Run(t.Context(), c)
	var data []byte
	if profile != nil {
		data = <-profile
	}
	if err != nil {
		return nil, err
	}
	path := filepath.Join(t.TempDir(), "profile")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		return nil, err
	}
	table, err := exec.Command("go", "tool", "pprof", "-top", "-unit=us", "-nodefraction=0", "-symbolize=none", path).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("go tool pprof: %w: %s", err, table)
	}
	appends := r.Rates["messages sent/s"] * c.Duration.Seconds()
	r.Rates["applying"] = cumulative(string(table), "raft.(*Raft).runFSM") / appends
	r.Rates["background"] = cumulative(string(table), "fsm.(*Machine).commitGroup.func1") / appends
	if r.Rates["applying"] == 0 {
		return nil, fmt.Errorf("the profile does not have the goroutine that applies:\n%.2000s", table)
	}
	return r, nil
}

// cumulative returns the microseconds of a function and its callees in the output of pprof -top.
func cumulative(table, function string) float64 {
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) >= 6 && strings.HasSuffix(f[5], "/"+function) {
			microseconds, _ := strconv.ParseFloat(strings.TrimSuffix(f[3], "us"), 64)
			return microseconds
		}
	}
	return 0
}

// positionStream is a stream in which runPositions resolves positions.
type positionStream struct {
	name     string
	messages int
	from, to time.Time // of its appends
}

// positionBytes is the mean size of a message in such a stream.
const positionBytes = 10

// runPositions compares the times of the redirects for positions in a long and in a short stream.
func runPositions(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	const requests = 300
	client := harness.NewClient(s.url())
	long := fillStream(t, client, "long", c.Megabytes*1e6/positionBytes, 500)
	short := fillStream(t, client, "short", 100, 1)
	harness.Eventually(t, 2*time.Minute, "the end of the uploads", func() error {
		before := metricSum(t, s.nodes[0], "mainstem_tier_archived_bytes")
		time.Sleep(2 * time.Second)
		if n := metricSum(t, s.nodes[0], "mainstem_tier_archived_bytes"); n != before || n < float64(c.Megabytes)*1e6/2 {
			return fmt.Errorf("%v bytes are archived", n)
		}
		return nil
	})
	r := &bench.Result{OK: true, Rates: map[string]float64{}}
	before := metricSum(t, s.nodes[0], "mainstem_tier_requests_total")
	for kind, position := range map[string]func(positionStream) string{
		"tail":       func(p positionStream) string { return strconv.Itoa(rand.IntN(min(p.messages, 100_000))) },
		"checkpoint": func(positionStream) string { return "last" },
		"index":      func(p positionStream) string { return strconv.Itoa(rand.IntN(p.messages)) },
		"time": func(p positionStream) string {
			return p.from.Add(rand.N(p.to.Sub(p.from))).UTC().Format(time.RFC3339Nano)
		},
	} {
		var times [2][]time.Duration
		for i := range 2 * requests {
			p := []positionStream{long, short}[i%2]
			times[i%2] = append(times[i%2], timeRedirect(t, s.writes[0]+"/"+p.name+"?offset="+kind+":"+position(p)))
		}
		slices.Sort(times[0])
		slices.Sort(times[1])
		r.Rates[kind] = float64(times[0][requests/2]) / float64(times[1][requests/2])
	}
	r.Rates["requests to the store"] = metricSum(t, s.nodes[0], "mainstem_tier_requests_total") - before
	return r, nil
}

// fillStream appends messages in groups of up to perAppend. Their length grows with the stream, so that a
// search cannot calculate the offset of a number.
func fillStream(t *testing.T, c *harness.Client, name string, messages, perAppend int) positionStream {
	p := positionStream{name: name, messages: messages, from: time.Now()}
	a, err := c.Create(name, harness.Headers("Content-Type", "application/json"), "")
	header := harness.Headers("Content-Type", "application/json", "Stream-Checkpoint", "last")
	for sent, n := 0, 0; err == nil && a.Status < 300 && sent < messages; sent += n {
		n = min(1+rand.IntN(perAppend), messages-sent)
		message := `"` + strings.Repeat("x", rand.IntN(1+4*(positionBytes-len(`"",`))*sent/messages)) + `",`
		a, err = c.Append(name, header, "["+strings.TrimSuffix(strings.Repeat(message, n), ",")+"]")
	}
	if err != nil || a.Status >= 300 {
		t.Fatal(a, err)
	}
	p.to = time.Now()
	return p
}

func timeRedirect(t *testing.T, url string) time.Duration {
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	start := time.Now()
	res, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || res.StatusCode != http.StatusTemporaryRedirect {
		t.Fatalf("%s: got %d %.200s, %v, want 307", url, res.StatusCode, body, err)
	}
	return time.Since(start)
}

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
