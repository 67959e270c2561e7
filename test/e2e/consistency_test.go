package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"mainstem/test/harness"
)

const (
	raceAppends   = 200 // of each worker
	raceWorkers   = 12
	createNames   = 20
	createCallers = 30
)

// TestReadYourWrites writes through one node and immediately reads through another one, with each
// kind of read.
func TestReadYourWrites(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 3)
	var reads atomic.Int64
	var wait sync.WaitGroup
	for i := range raceWorkers {
		wait.Go(func() {
			r := readYourWritesClient{name: fmt.Sprintf("race/%d", i), rand: rand.New(rand.NewPCG(uint64(i), 1)),
				reads: &reads}
			for _, n := range c.Nodes {
				r.clients = append(r.clients, n.Client())
			}
			if err := r.run(); err != nil {
				t.Errorf("%s: %v", r.name, err)
			}
		})
	}
	wait.Wait()
	if !t.Failed() {
		t.Logf("%d reads through another node returned the last acknowledged append; replicas are equal: %+v",
			reads.Load(), c.WaitEqual())
	}
}

// readYourWritesClient writes to a stream and reads it through random nodes.
type readYourWritesClient struct {
	name    string
	clients []*harness.Client
	rand    *rand.Rand
	reads   *atomic.Int64
	tail    string
	content strings.Builder
}

func (r *readYourWritesClient) run() error {
	plain := harness.Headers("Content-Type", text)
	a, err := r.randomClient().Create(r.name, plain, "")
	if err != nil || a.Status != http.StatusCreated {
		return fmt.Errorf("create: %s, %v", a, err)
	}
	r.tail = a.Next()
	for i := range raceAppends {
		body := fmt.Sprintf("%d,", i)
		a, err := r.randomClient().Append(r.name, plain, body)
		if err != nil || a.Status != http.StatusNoContent {
			return fmt.Errorf("append %d: %s, %v", i, a, err)
		}
		before := r.tail
		r.tail = a.Next()
		r.content.WriteString(body)
		if err := r.read(i%4, before, body); err != nil {
			return fmt.Errorf("after append %d: %w", i, err)
		}
		r.reads.Add(1)
	}
	return r.recreate(plain)
}

func (r *readYourWritesClient) randomClient() *harness.Client {
	return r.clients[r.rand.IntN(len(r.clients))]
}

// read reads in one of four ways. before is the tail before the last append.
func (r *readYourWritesClient) read(kind int, before, body string) error {
	var a harness.Answer
	var err error
	want := body
	switch kind {
	case 0:
		a, err = r.randomClient().Head(r.name, nil)
		want = ""
	case 1:
		a, err = r.randomClient().Read(r.name, before, nil)
	case 2:
		a, err = r.randomClient().LongPoll(r.name, before)
	case 3:
		a, err = r.randomClient().Read(r.name, "-1", nil)
		want = r.content.String()
	}
	if err != nil || a.Status != http.StatusOK || a.Next() != r.tail || string(a.Body) != want {
		return fmt.Errorf("kind of read %d: want %q up to %s, got %s, %v", kind, want, r.tail, a, err)
	}
	return nil
}

// recreate deletes the stream and creates it again. No node can return the old content.
func (r *readYourWritesClient) recreate(plain http.Header) error {
	if a, err := r.randomClient().Delete(r.name); err != nil || a.Status != http.StatusNoContent {
		return fmt.Errorf("delete: %s, %v", a, err)
	}
	for _, c := range r.clients {
		if a, err := c.Read(r.name, "-1", nil); err != nil || a.Status != http.StatusNotFound {
			return fmt.Errorf("read a deleted stream: %s, %v", a, err)
		}
	}
	if a, err := r.randomClient().Create(r.name, plain, "recreated"); err != nil ||
		a.Status != http.StatusCreated || a.Next() <= r.tail {
		return fmt.Errorf("create again, want an offset above %s: got %s, %v", r.tail, a, err)
	}
	for _, c := range r.clients {
		if a, err := c.Read(r.name, "-1", nil); err != nil || string(a.Body) != "recreated" {
			return fmt.Errorf("read the new stream: %s, %v", a, err)
		}
		if a, err := c.Read(r.name, r.tail, nil); err != nil || a.Status != http.StatusGone {
			return fmt.Errorf("read from an offset of the deleted stream: want 410, got %s, %v", a, err)
		}
	}
	return nil
}

// TestConcurrentCreates creates the same stream with many clients at the same time. Exactly one
// must get status 201.
func TestConcurrentCreates(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	for i := range createNames {
		name := fmt.Sprintf("gid://app/Room/%d/messages", i)
		var created, existed atomic.Int64
		var wait sync.WaitGroup
		for j := range createCallers {
			wait.Go(func() {
				a, err := c.Nodes[j%len(c.Nodes)].Client().Create(name,
					harness.Headers("Content-Type", "application/json"), "")
				switch {
				case err != nil:
					t.Errorf("create %s: %v", name, err)
				case a.Status == http.StatusCreated:
					created.Add(1)
				case a.Status == http.StatusOK:
					existed.Add(1)
				default:
					t.Errorf("create %s: %s", name, a)
				}
			})
		}
		wait.Wait()
		if created.Load() != 1 || existed.Load() != createCallers-1 {
			t.Fatalf("%s: got status 201 %d times and 200 %d times, want 1 and %d", name, created.Load(),
				existed.Load(), createCallers-1)
		}
	}
	t.Logf("%d clients created each of %d streams at the same time: one got 201", createCallers, createNames)
}
