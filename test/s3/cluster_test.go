package s3

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
)

const (
	binaryType  = "application/octet-stream"
	appendBytes = 256 << 10
	clients     = 4 // that write or read at the same time
)

// cluster is a cluster and the streams that the test has written.
type cluster struct {
	*harness.Cluster
	t       *testing.T
	store   *store
	streams []*written
}

// written is the acknowledged content of a stream.
type written struct {
	name  string
	bytes int64
	sum   uint32
}

type tierStatus struct {
	Local       int64 `json:"local_bytes"`
	Archived    int64 `json:"archived_bytes"`
	Objects     int   `json:"objects"`
	ObjectBytes int64 `json:"object_bytes"`
	Released    int   `json:"released_objects"`

	Problem string `json:"problem"` // explains a failure of a test
}

func newCluster(t *testing.T, s *store, nodes int, args ...string) *cluster {
	t.Helper()
	c := &cluster{Cluster: harness.NewCluster(t, nodes, args...), t: t, store: s}
	for _, n := range c.Nodes {
		n.Wrap = []string{"env", "AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
	}
	return c
}

func (c *cluster) start() *cluster {
	c.t.Helper()
	c.Start()
	c.WaitReady()
	return c
}

func each[T any](items []T, do func(T) error) error {
	var g errgroup.Group
	g.SetLimit(clients)
	for _, item := range items {
		g.Go(func() error { return do(item) })
	}
	return g.Wait()
}

// write creates streams with random data.
func (c *cluster) write(count int, size int64) (streams []*written) {
	c.t.Helper()
	var nodes []*harness.Client
	for _, n := range c.Nodes {
		nodes = append(nodes, n.Client())
	}
	for range count {
		s := &written{name: fmt.Sprint("s", len(c.streams))}
		streams, c.streams = append(streams, s), append(c.streams, s)
		harness.Eventually(c.t, within, "the stream is created", func() error {
			return succeeded(nodes[0].Create(s.name, harness.Headers("Content-Type", binaryType), ""))
		})
	}
	must(c.t, each(streams, func(s *written) (err error) {
		p := harness.Producer{ID: "p", Stream: s.name, ContentType: binaryType, Clients: nodes}
		for s.bytes < size && err == nil {
			data := make([]byte, min(appendBytes, size-s.bytes))
			_, _ = rand.Read(data) // never fails
			ctx, cancel := context.WithTimeout(c.t.Context(), within)
			_, err = p.Append(ctx, string(data))
			cancel()
			s.add(data)
		}
		return err
	}))
	return streams
}

func (s *written) add(data []byte) {
	s.bytes, s.sum = s.bytes+int64(len(data)), crc32.Update(s.sum, crc32.IEEETable, data)
}

func succeeded(a harness.Answer, err error) error {
	if err == nil && a.Status >= http.StatusMultipleChoices {
		return &harness.Refused{Answer: a}
	}
	return err
}

// read compares every byte of streams. It repeats a request during an election, but not after an error of the tier.
func (c *cluster) read(n *harness.Node, streams []*written) {
	c.t.Helper()
	client := n.Client()
	defer client.CloseIdle()
	must(c.t, each(streams, func(want *written) error {
		got, retries := written{name: want.name}, 10
		for offset, done := "-1", false; !done; {
			a, err := client.Read(want.name, offset, nil)
			if a.Status == http.StatusServiceUnavailable && !strings.Contains(string(a.Body), "TIER_") && retries > 0 {
				retries--
				continue
			}
			if err := succeeded(a, err); err != nil {
				return fmt.Errorf("read %s through %s: %w", want.name, n.ID, err)
			}
			got.add(a.Body)
			offset, done = a.Next(), a.UpToDate()
		}
		if got != *want {
			return fmt.Errorf("%s: got %+v, want %+v", n.ID, got, *want)
		}
		return nil
	}))
}

// run runs a command of the program for the leader.
func (c *cluster) run(command string) (string, error) {
	args := append(strings.Fields(command), "--url", c.Leader().URL())
	out, err := exec.Command(harness.Binary(c.t), args...).CombinedOutput()
	return string(out), err
}

// expect waits until a command prints a text.
func (c *cluster) expect(command, want string) {
	c.t.Helper()
	harness.Eventually(c.t, within, command, func() error {
		if out, _ := c.run(command); !strings.Contains(out, want) || strings.Contains(out, secretKey) {
			return fmt.Errorf("got %s, want %q and no secret", out, want)
		}
		return nil
	})
}

// status returns the view of the leader.
func (c *cluster) status() (s tierStatus, err error) {
	a, err := c.Leader().Operate(http.MethodGet, "/v1/cluster/tier")
	if err = succeeded(a, err); err == nil {
		err = json.Unmarshal(a.Body, &s)
	}
	return s, err
}

// waitArchived waits until little data is local, and the bucket has only the marker and the used objects.
func (c *cluster) waitArchived(localMax int64) {
	c.t.Helper()
	var total int64
	for _, s := range c.streams {
		total += s.bytes
	}
	harness.Eventually(c.t, timeFor(total), "the data is archived without orphans", func() error {
		s, err := c.status()
		if err != nil {
			return err
		}
		objects, size := c.store.objects("objects/*")
		markers, _ := c.store.objects("marker-*")
		if s.Local > localMax || s.Local+s.Archived != total || s.Released > 0 ||
			s.Objects != len(objects) || s.ObjectBytes != size || len(markers) != 1 {
			return fmt.Errorf("got %+v for %d bytes; the bucket has %d markers and %d objects with %d bytes",
				s, total, len(markers), len(objects), size)
		}
		return nil
	})
}

// waitReceipts waits until each object has a receipt, and no other receipt exists.
func (c *cluster) waitReceipts() {
	c.t.Helper()
	harness.Eventually(c.t, within, "the receipts match the objects", func() error {
		objects, _ := c.store.objects("objects/*")
		receipts, _ := c.store.objects("receipts/*-*") // without the folder of the leader receipts
		sameID := func(a, b string) bool { return filepath.Base(a) == filepath.Base(b) }
		if !slices.EqualFunc(objects, receipts, sameID) {
			return fmt.Errorf("got %v for %v", receipts, objects)
		}
		return nil
	})
}

// checkIntact checks that nothing is lost, duplicated or left over.
func (c *cluster) checkIntact(localMax int64) {
	c.t.Helper()
	c.waitArchived(localMax)
	c.waitReceipts()
	for _, n := range c.Nodes {
		c.read(n, c.streams)
	}
	if out, err := c.run("tier verify"); err != nil {
		c.t.Fatal(out, err)
	}
	c.expect("tier gc --dry-run", "expired: 0, orphans: 0, rewrites: 0")
	c.WaitEqual()
}

// timeFor returns the timeout of a step that moves data.
func timeFor(size int64) time.Duration { return within * time.Duration(1+size>>30) }
