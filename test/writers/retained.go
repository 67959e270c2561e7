package writers

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
)

// WriteOnceFlag makes a node keep nearly all appends of Retained in its log segments.
const WriteOnceFlag = "--write-once-above=1KiB"

const (
	retainedStreams     = 12
	retainedAppends     = 5 // within a size limit
	retainedAppendBytes = 3000
	retainedTimeout     = 2 * time.Minute
)

// Retained writes medium-sized appends to streams with a size limit, an age limit or neither.
type Retained struct {
	t       testing.TB
	cluster *harness.Cluster
	streams []*retainedStream
}

type retainedStream struct {
	harness.Producer
	kept int // appends that remain in the end
}

// NewRetained creates the streams.
func NewRetained(t testing.TB, c *harness.Cluster) *Retained {
	r := &Retained{t: t, cluster: c}
	for i := range retainedStreams {
		s := &retainedStream{harness.Producer{ID: "p", Stream: fmt.Sprint("retained/", i), ContentType: "text/plain"}, 1 << 30}
		h := harness.Headers("Content-Type", s.ContentType)
		switch i % 4 {
		case 0, 1:
			s.kept = retainedAppends
			h.Set("Stream-Retention-Bytes", fmt.Sprint(retainedAppends*retainedAppendBytes))
		case 2:
			s.kept = 0
			h.Set("Stream-Retention-Age", "1")
		}
		for k := range c.Nodes {
			s.Clients = append(s.Clients, c.Nodes[(i+k)%len(c.Nodes)].Client())
			t.Cleanup(s.Clients[k].CloseIdle)
		}
		harness.Eventually(t, retainedTimeout, "the creation of "+s.Stream, func() error {
			if a, err := s.Clients[0].Create(s.Stream, h, ""); err != nil || a.Status > http.StatusCreated {
				return fmt.Errorf("got %s, %v", a, err)
			}
			return nil
		})
		r.streams = append(r.streams, s)
	}
	return r
}

// Append adds n appends to each stream. Their trims are usually still pending when it returns.
func (r *Retained) Append(n int) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), retainedTimeout)
	defer cancel()
	var g errgroup.Group
	for _, s := range r.streams {
		g.Go(func() (err error) {
			for i := 0; i < n && err == nil; i++ {
				_, err = s.Append(ctx, s.body(s.Seq))
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		r.t.Fatal(err)
	}
}

// Check waits until each node serves exactly the retained appends, and all checksums are equal. Each node must have kept a segment.
func (r *Retained) Check() {
	r.t.Helper()
	for _, s := range r.streams {
		var want strings.Builder
		for seq := max(s.Seq-s.kept, 0); seq < s.Seq; seq++ {
			want.WriteString(s.body(seq))
		}
		for _, client := range s.Clients {
			harness.Eventually(r.t, retainedTimeout, "the retained appends of "+s.Stream, func() error {
				if got, err := client.ReadAll(s.Stream, "-1", nil); err != nil || string(got.Bytes()) != want.String() {
					return fmt.Errorf("got %d bytes, %v, want %d others", len(got.Bytes()), err, want.Len())
				}
				return nil
			})
		}
	}
	r.cluster.WaitEqual()
	for _, n := range r.cluster.Nodes {
		if kept, err := filepath.Glob(filepath.Join(n.Dir, "database", "*", "*.seg")); len(kept) == 0 {
			r.t.Fatalf("%s has no kept segment: %v", n.ID, err)
		}
	}
}

func (s *retainedStream) body(seq int) string {
	return strings.Repeat(fmt.Sprintf("%-20s%9d\n", s.Stream, seq), retainedAppendBytes/30)
}
