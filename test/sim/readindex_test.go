package sim

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestReadsSeeAcknowledgedWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Delay: 2 * time.Millisecond})
		request(t, c.Node("n1"), "PUT", "s", text, "", 201)
		reads := 0
		for i := range 200 {
			writer := c.Node(c.IDs[i%3])
			wrote := request(t, writer, "POST", "s", text, "x", 204)
			for j, id := range c.IDs {
				switch n := c.Node(id); (i + j) % 4 {
				case 0:
					if got := request(t, n, "HEAD", "s", nil, "", 200); got.Next() != wrote.Next() {
						t.Fatalf("append %d: HEAD at %s: got %v, want %v", i, id, got.Next(), wrote.Next())
					}
				case 1:
					if got := request(t, n, "GET", "s?offset=-1", nil, "", 200); len(got.Body) != i+1 {
						t.Fatalf("append %d: GET at %s: got %d bytes", i, id, len(got.Body))
					}
				case 2:
					if got := request(t, n, "GET", "s?offset=now", nil, "", 200); got.Next() != wrote.Next() {
						t.Fatalf("append %d: now at %s: got %v, want %v", i, id, got.Next(), wrote.Next())
					}
				case 3:
					at := wrote.Next().String()
					if got := request(t, n, "GET", "s?offset="+at, nil, "", 200); got.Body != "" || !got.UpToDate() {
						t.Fatalf("append %d: read of the tail at %s: got %v", i, id, got)
					}
				}
				reads++
			}
			name := fmt.Sprintf("new-%d", i)
			request(t, writer, "PUT", name, text, "first", 201)
			request(t, c.Node(c.IDs[(i+1)%3]), "GET", name+"?offset=-1", nil, "", 200)
			request(t, c.Node(c.IDs[(i+2)%3]), "HEAD", name, nil, "", 200)
			reads += 2
		}
		t.Logf("%d reads after 400 acknowledged writes", reads)
	})
}

// TestIsolatedNodeNeverClaimsToBeCurrent isolates a follower or the leader, writes to the majority,
// and sends requests to the isolated node.
func TestIsolatedNodeNeverClaimsToBeCurrent(t *testing.T) {
	for name, leads := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) { isolateAndRead(t, dir, leads) })
		})
	}
}

func isolateAndRead(t *testing.T, dir string, leads bool) {
	c := New(t, Options{Dir: dir})
	leader := c.WaitLeader()
	minority := leader
	if !leads {
		minority = c.Node(c.Others(leader.ID)[0])
	}
	request(t, leader, "PUT", "s", text, "", 201)
	request(t, leader, "PUT", "deleted", text, "d", 201)
	old := request(t, leader, "POST", "s", text, "old;", 204)
	request(t, minority, "GET", "s?offset=-1", nil, "", 200)
	c.isolate(minority.ID)

	// These requests run while the node detects its isolation.
	type response struct {
		what string
		Reply
		err error
	}
	var requests []func() response
	add := func(what, method, name string, h Headers, body string) {
		requests = append(requests, func() response {
			r, err := minority.Request(method, name, h, body)
			return response{what, r, err}
		})
	}
	add("HEAD", "HEAD", "s", nil, "")
	add("start", "GET", "s?offset=-1", nil, "")
	add("tail", "GET", "s?offset="+old.Next().String(), nil, "")
	add("now", "GET", "s?offset=now", nil, "")
	add("deleted", "GET", "deleted?offset=-1", nil, "")
	add("created", "GET", "later?offset=-1", nil, "")
	add("new offset", "GET", "s?offset="+stream.Offset{Incarnation: old.Next().Incarnation, Pos: 8}.String(), nil, "")
	add("long-poll", "GET", "s?live=long-poll&offset="+old.Next().String(), nil, "")
	add("append", "POST", "s", text, "lost;")
	add("close", "POST", "s", Headers{"Stream-Closed": "true"}, "")
	add("create", "PUT", "elsewhere", text, "")

	majority := c.Others(minority.ID)
	c.WaitLeader(majority...)
	writer := c.Node(majority[0])
	request(t, writer, "POST", "s", text, "new;", 204)
	request(t, writer, "DELETE", "deleted", nil, "", 204)
	request(t, writer, "PUT", "later", text, "later", 201)

	statuses := map[int]int{}
	for range 4 { // at once, and after seconds
		responses := make(chan response, len(requests))
		for _, send := range requests {
			go func() { responses <- send() }()
		}
		for range requests {
			r := <-responses
			switch {
			case r.err != nil:
				t.Errorf("%s: %v", r.what, r.err)
			case r.Status == http.StatusServiceUnavailable && r.Header.Get("Retry-After") != "":
			case r.Status == http.StatusOK && r.Stale() && !r.UpToDate() && !r.Closed():
			default:
				t.Errorf("%s: got %v %v", r.what, r.Reply, r.Header)
			}
			statuses[r.Status]++
		}
	}
	c.Net.Heal()
	c.WaitReady()
	for _, n := range c.Running() {
		got := request(t, n, "GET", "s?offset=-1", nil, "", 200)
		if !strings.HasPrefix(got.Body, "old;new;") {
			t.Errorf("%s after healing: got %v", n.ID, got)
		}
		request(t, n, "GET", "deleted?offset=-1", nil, "", 404)
	}
	c.WaitEqual()
	t.Logf("responses of the isolated node by status: %v", statuses)
}

// TestReadIndexOfAnIdleCluster requests read indexes while the last entries of the log are
// configuration entries or empty.
func TestReadIndexOfAnIdleCluster(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		count := 0
		waitAll := func(after string) {
			t.Helper()
			for _, n := range c.Running() {
				ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
				if err := n.Cluster.WaitCurrent(ctx); err != nil {
					t.Errorf("read index of %s after %s: %v", n.ID, after, err)
				}
				cancel()
				count++
			}
		}
		waitAll("an election")
		request(t, c.Node("n1"), "PUT", "s", text, "x", 201)
		for range 5 {
			leader := c.WaitLeader()
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			if err := leader.Cluster.StepDown(ctx); err != nil {
				t.Errorf("transfer: %v", err)
			}
			cancel()
			c.WaitReady()
			waitAll("a transfer")
			time.Sleep(10 * time.Second)
			waitAll("a transfer and ten idle seconds")
		}
		for _, id := range c.IDs {
			c.Crash(id)
			c.WaitLeader()
			waitAll("a crash")
			c.Start(id)
			c.WaitReady()
			waitAll("a restart")
		}
		for _, id := range []string{"n4", "n5"} {
			c.Add(id)
			waitAll("a start of " + id)
			c.WaitReady()
			waitAll("the admission of " + id)
			time.Sleep(10 * time.Second) // meanwhile it becomes a voter
			waitAll("ten seconds with " + id)
		}
		t.Logf("%d read indexes", count)
	})
}
