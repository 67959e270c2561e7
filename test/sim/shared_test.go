package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/test/tiers"
)

// sharingWriter appends the numbers from 0 to several streams. It sends shared requests to random nodes, and falls back
// to single appends like the JavaScript package.
type sharingWriter struct {
	t       *testing.T
	cluster *Cluster
	random  *rand.Rand
	streams []*sharedStream
	seq     int
	counts  map[string]int
	sending chan<- string // receives the node of each shared request, if a receiver waits
}

type sharedStream struct {
	name, ticket string
	data         string // all appends so far
}

type partResult struct {
	Status     int
	NextOffset string `json:"next_offset"`
}

// send returns nil if the request has failed. The client loses some responses, and ends some requests early.
func (w *sharingWriter) send(body string) []partResult {
	var parts []map[string]any
	for _, s := range w.streams {
		s.data += body
		parts = append(parts, map[string]any{"stream": s.name, "ticket": s.ticket, "producer_id": "p", "producer_epoch": 0,
			"producer_seq": w.seq, "content_type": "text/plain", "body": body})
	}
	request, _ := json.Marshal(parts) // It cannot fail for these types.
	timeout := requestTimeout
	if w.random.IntN(8) == 0 {
		timeout = time.Duration(w.random.IntN(6000)) * time.Microsecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	id := w.cluster.IDs[w.random.IntN(len(w.cluster.IDs))]
	select {
	case w.sending <- id:
	default:
	}
	n := w.cluster.Node(id)
	r, err := n.Call(ctx, "POST", "/v1/appends", nil, string(request))
	var response struct{ Results []partResult }
	if n != nil && err != nil && ctx.Err() == nil {
		w.counts["interrupted"]++
	}
	if err != nil || w.random.IntN(8) == 0 {
		return nil
	}
	if json.Unmarshal([]byte(r.Body), &response) != nil || len(response.Results) != len(parts) {
		w.t.Errorf("got %v for %d parts", r, len(parts))
		return nil
	}
	return response.Results
}

// appendToAll stores the next number in each stream.
func (w *sharingWriter) appendToAll() {
	body := fmt.Sprint(w.seq, ";")
	results := w.send(body)
	for i, s := range w.streams {
		if results != nil && results[i].Status == 200 {
			w.counts["shared"]++
			if !strings.HasSuffix(results[i].NextOffset, fmt.Sprintf("_%016d", len(s.data))) {
				w.t.Errorf("%s: got %+v after %d bytes", s.name, results[i], len(s.data))
			}
			continue
		}
		switch {
		case results == nil || results[i].Status == 204 || results[i].Status == 403: // Tickets expire.
		case results[i].Status >= 500:
			w.counts["interrupted"]++
		default: // The single append would hide a wrong rejection.
			w.t.Errorf("part %d for %s: %+v", w.seq, s.name, results[i])
		}
		h := producerHeaders(w.seq)
		h["Stream-Ticket"] = "new"
		r := requestAnyNode(w.cluster, w.random, "POST", s.name, h, body)
		if r.Status == 204 {
			w.counts["repeated"]++
		} else if r.Status != 200 {
			w.t.Errorf("append %d to %s: %v", w.seq, s.name, r)
		}
		s.ticket = r.Header.Get("Stream-Ticket")
	}
	w.seq++
}

// withSharingWriters runs writers during faults, and checks that each node then has each append once and in order.
// It returns the number of shared requests and parts that a fault has interrupted.
func withSharingWriters(t *testing.T, seed uint64, faults func(c *Cluster, sending <-chan string)) (interrupted int) {
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond,
			HTTP: func(cfg *httpapi.Config) { cfg.ListingSecret = func() string { return "of all nodes" } }})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var writers []*sharingWriter
		var running sync.WaitGroup
		sending := make(chan string)
		for i := range uint64(2) {
			w := &sharingWriter{t: t, cluster: c, random: rand.New(rand.NewPCG(seed, i)), counts: map[string]int{},
				sending: sending}
			for j := range 6 {
				w.streams = append(w.streams, &sharedStream{name: fmt.Sprint(i, "/", j)})
				request(t, c.Node("n1"), "PUT", w.streams[j].name, text, "", 201)
			}
			writers = append(writers, w)
			running.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Duration(w.random.IntN(40)) * time.Millisecond) {
					w.appendToAll()
				}
			})
		}
		faults(c, sending)
		c.WaitReady()
		time.Sleep(time.Second)
		stop()
		running.Wait()
		for _, w := range writers {
			t.Logf("seed %d: %v", seed, w.counts)
			interrupted += w.counts["interrupted"]
			if w.counts["shared"] == 0 || w.counts["repeated"] == 0 {
				t.Errorf("got the counts %v, want shared and repeated appends", w.counts)
			}
			for _, s := range w.streams {
				for _, n := range c.Running() {
					if got := request(t, n, "GET", s.name+"?offset=-1", nil, "", 200).Body; got != s.data {
						t.Fatalf("%s on %s: got %q, want %q", s.name, n.ID, got, s.data)
					}
				}
			}
		}
		c.WaitEqual()
	})
	return interrupted
}

func TestSharedAppendsSurviveKilledLeaders(t *testing.T) {
	tiers.Require(t, tiers.Release)
	interrupted := withSharingWriters(t, 1, func(c *Cluster, sending <-chan string) {
		// Each leader dies between the arrival and the commit of a request, which it or a follower has received.
		for _, crash := range []struct {
			atLeader bool
			after    time.Duration
		}{{true, time.Microsecond}, {false, 2 * time.Millisecond}, {true, time.Millisecond}, {false, 4 * time.Millisecond}} {
			time.Sleep(time.Second)
			leader := c.WaitLeader().ID
			for id := range sending {
				if (id == leader) == crash.atLeader {
					break
				}
			}
			time.Sleep(crash.after)
			c.Crash(leader)
			c.WaitLeader()
			c.Start(leader)
			c.WaitReady()
		}
	})
	if interrupted == 0 {
		t.Error("no crash has interrupted a shared request")
	}
}

func TestSharedAppendsAreStoredOnceUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	list := seeds()
	if *seedCount == 1 && !tiers.Includes(tiers.Soak) {
		list = list[len(list)-1:]
	}
	for _, seed := range list {
		withSharingWriters(t, seed, func(c *Cluster, _ <-chan string) {
			time.Sleep(2 * time.Second)
			NewFaults(c, seed).Run(15 * time.Second)
		})
	}
}
