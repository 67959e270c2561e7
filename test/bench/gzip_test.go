package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/bench"
)

const gzipText = `Browsers and the client libraries ask for gzip, but the other sections read without it. Here, four readers in Go each read a stream of 16 MB
with order events from one node, again and again, and decode each event into a struct. The CPU times are for 1 MB of messages.`

const (
	plainReads = "Mainstem without compression"
	gzipReads  = "Mainstem with gzip"
)

func gzipSection() section {
	return section{title: "Compressed reads", text: gzipText, variants: true, columns: true, rows: []row{{
		name: "catch-up read", servers: []string{plainReads, gzipReads}, ownBaseline: true,
		config: bench.Config{Size: 1 << 10, Streams: 4, Megabytes: 64, Duration: measured},
		values: []value{figure(throughput.name, "MB/s"), figure(serverCPU, "µs"), figure(applicationCPU, "µs")},
		run:    func(_ *testing.T, s running, c bench.Config) (*bench.Result, error) { return s.run(c) },
	}}}
}

func startReads(withGzip bool) startFunc {
	return func(t *testing.T) running {
		s := startOne(t, "")
		s.run = func(c bench.Config) (*bench.Result, error) { return runReads(t, s, c, withGzip) }
		return s
	}
}

func runReads(t *testing.T, s running, c bench.Config, withGzip bool) (*bench.Result, error) {
	const writers = 16 // of each stream
	each := c.Megabytes * 1e6 / c.Size / c.Streams / writers
	r, err := runLoad(t, s, "-steady", "-read-every=0", fmt.Sprint("-streams=", c.Streams), fmt.Sprint("-size=", c.Size),
		fmt.Sprint("-connections=", c.Streams*writers), fmt.Sprint("-messages=", each))
	if err != nil || !r.OK {
		return r, err
	}
	transport := &http.Transport{DisableCompression: !withGzip, MaxIdleConnsPerHost: c.Streams}
	defer transport.CloseIdleConnections()
	var readers errgroup.Group
	var total atomic.Int64
	began, nodeCPU, ownCPU := time.Now(), cpuTimeOf(s.pids), cpuTimeOf([]int{os.Getpid()})
	for stream := range c.Streams {
		readers.Go(func() error {
			for time.Since(began) < c.Duration {
				count, err := readWhole(t, transport, s.writes[0]+"/"+orderStream(stream))
				if err != nil || count != each*writers {
					return fmt.Errorf("got %d messages, want %d: %w", count, each*writers, err)
				}
				total.Add(int64(count * c.Size))
			}
			return nil
		})
	}
	err = readers.Wait()
	megabytes := float64(total.Load()) / 1e6
	return &bench.Result{OK: true, Rates: map[string]float64{
		throughput.name: megabytes / time.Since(began).Seconds(),
		serverCPU:       float64((cpuTimeOf(s.pids) - nodeCPU).Microseconds()) / megabytes,
		applicationCPU:  float64((cpuTimeOf([]int{os.Getpid()}) - ownCPU).Microseconds()) / megabytes,
	}}, err
}

// order has the fields of an event that an application might use.
type order struct {
	Type     string
	Customer int
	Lines    []struct {
		SKU      string
		Quantity int
	}
}

// readWhole decodes the messages of a stream, and returns their number.
func readWhole(t *testing.T, transport *http.Transport, url string) (count int, err error) {
	for offset, isUpToDate := "-1", false; !isUpToDate; {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"?offset="+offset, nil)
		res, err := transport.RoundTrip(req)
		if err != nil {
			return count, err
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK || res.Uncompressed == transport.DisableCompression {
			return count, fmt.Errorf("got %s, with gzip: %v: %w", res.Status, res.Uncompressed, err)
		}
		var orders []order
		if err := json.Unmarshal(body, &orders); err != nil {
			return count, err
		}
		count += len(orders)
		offset, isUpToDate = res.Header.Get("Stream-Next-Offset"), res.Header.Get("Stream-Up-To-Date") != ""
	}
	return count, nil
}
