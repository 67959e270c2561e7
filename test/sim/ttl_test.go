package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/test/tiers"
)

const (
	ttl = 2 * time.Second
	// expiryDelay is the time after the end of its TTL in which a stream must disappear.
	expiryDelay = 500 * time.Millisecond
)

var ttlHeaders = Headers{"Content-Type": "text/plain", "Stream-TTL": "2"}

// skewedCluster returns a cluster whose clocks differ by 5 s. skew is that of the leader.
func skewedCluster(t *testing.T, dir string, skew time.Duration) *Cluster {
	c := New(t, Options{Dir: dir})
	leader := c.WaitLeader()
	leader.Clock.Set(skew)
	rest := c.Others(leader.ID)
	for _, other := range []time.Duration{-5 * time.Second, 0, 5 * time.Second} {
		if other != skew {
			c.Clock(rest[0]).Set(other)
			rest = rest[1:]
		}
	}
	time.Sleep(2 * time.Second) // until the nodes have compared their clocks
	return c
}

// withSkewedClocks runs f in three clusters with different clocks: that of the leader is behind,
// correct, or ahead.
func withSkewedClocks(t *testing.T, f func(t *testing.T, c *Cluster)) {
	for _, skew := range []time.Duration{-5 * time.Second, 0, 5 * time.Second} {
		t.Run("leader's clock "+skew.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) { f(t, skewedCluster(t, dir, skew)) })
		})
	}
}

// expectExpiry checks that all nodes serve a stream until the time due, and that none serves it
// expiryDelay later. It uses HEAD, which does not renew the TTL, and returns the number of
// requests.
func expectExpiry(t *testing.T, c *Cluster, name string, due time.Time) (requests int) {
	t.Helper()
	for time.Until(due) > 20*time.Millisecond {
		for _, n := range c.Running() {
			request(t, n, "HEAD", name, nil, "", 200)
			requests++
		}
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(time.Until(due.Add(expiryDelay)))
	for _, n := range c.Running() {
		request(t, n, "HEAD", name, nil, "", 404)
		request(t, n, "GET", name+"?offset=-1", nil, "", 404)
		request(t, n, "POST", name, text, "late", 404)
		if got := request(t, n, "GET", name+"?offset=-1", Headers{"Stream-Read-Consistency": "local"}, "", 200,
			404); got.Status != 404 {
			t.Errorf("the database of %s still has the stream: %v", n.ID, got)
		}
		requests += 4
	}
	return requests
}

func TestReadsRenewTTLWithSkewedClocks(t *testing.T) {
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		request(t, c.Node("n1"), "PUT", "s", ttlHeaders, "x", 201)
		reads := 0
		for range 60 {
			time.Sleep(1500 * time.Millisecond)
			request(t, c.Node(c.IDs[reads%3]), "GET", "s?offset=-1", nil, "", 200)
			reads++
		}
		requests := expectExpiry(t, c, "s", time.Now().Add(ttl))
		t.Logf("%d reads renewed the TTL, then %d requests", reads, requests)
	})
}

func TestHeadDoesNotRenewTTL(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		request(t, c.Node("n2"), "PUT", "s", ttlHeaders, "x", 201)
		t.Logf("%d requests", expectExpiry(t, c, "s", time.Now().Add(ttl)))
	})
}

func TestAppendsRenewTTLThroughEveryNode(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		request(t, c.Node("n3"), "PUT", "s", ttlHeaders, "x", 201)
		for i := range 30 {
			time.Sleep(1900 * time.Millisecond)
			request(t, c.Node(c.IDs[i%3]), "POST", "s", text, "y", 204)
		}
		t.Logf("%d requests", expectExpiry(t, c, "s", time.Now().Add(ttl)))
	})
}

func TestExpiryTimeIsNotRenewed(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		due := time.Now().Add(4 * time.Second) // The median of the clocks is correct.
		h := Headers{"Content-Type": "text/plain", "Stream-Expires-At": due.UTC().Format(time.RFC3339Nano)}
		request(t, c.Node("n1"), "PUT", "s", h, "x", 201)
		for i := range 7 { // until 0.5 s before the end
			time.Sleep(500 * time.Millisecond)
			request(t, c.Node(c.IDs[i%3]), "GET", "s?offset=-1", nil, "", 200)
			request(t, c.Node(c.IDs[i%3]), "POST", "s", text, "y", 204)
		}
		t.Logf("%d requests", expectExpiry(t, c, "s", due))
	})
}

func TestLiveReadersRenewTTL(t *testing.T) {
	tiers.Require(t, tiers.Release)
	open := map[string]func(t *testing.T, ctx context.Context, n *Node, at string){
		"sse": func(t *testing.T, ctx context.Context, n *Node, at string) {
			tail, reply, err := n.Follow(ctx, "s", at)
			if err != nil || tail == nil {
				t.Errorf("follow at %s: %v %v", n.ID, reply, err)
				return
			}
			for err == nil {
				_, err = tail.Event()
			}
		},
		"long-poll": func(t *testing.T, ctx context.Context, n *Node, at string) {
			for ctx.Err() == nil {
				r, err := n.Call(ctx, "GET", Base+"s?live=long-poll&offset="+at, nil, "")
				if err == nil && r.Status != 204 {
					t.Errorf("long-poll at %s: got %v, want 204", n.ID, r)
					return
				}
			}
		},
	}
	for kind, live := range open {
		t.Run(kind, func(t *testing.T) {
			withSkewedClocks(t, func(t *testing.T, c *Cluster) {
				requests := 0
				for _, n := range c.Running() {
					at := request(t, n, "PUT", "s", ttlHeaders, "x", 201).Header.Get("Stream-Next-Offset")
					ctx, disconnect := context.WithCancel(context.Background())
					ended := make(chan struct{})
					go func() {
						defer close(ended)
						live(t, ctx, n, at)
					}()
					for range 70 { // two long-polls, and about one SSE connection
						time.Sleep(750 * time.Millisecond)
						for _, other := range c.Running() {
							request(t, other, "HEAD", "s", nil, "", 200)
							requests++
						}
					}
					disconnect()
					<-ended
					time.Sleep(ttl + expiryDelay)
					for _, other := range c.Running() {
						request(t, other, "HEAD", "s", nil, "", 404)
						requests++
					}
				}
				t.Logf("%d requests", requests)
			})
		})
	}
}

// TestLateReadRenewsALongTTL reads shortly before the end of a TTL of more than 10 s. For these,
// nodes collect renewals before they propose them.
func TestLateReadRenewsALongTTL(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		h := Headers{"Content-Type": "text/plain", "Stream-TTL": "12"}
		for _, n := range c.Running() {
			for _, left := range []time.Duration{4 * time.Second, 2 * time.Second, 500 * time.Millisecond} {
				name := fmt.Sprint(n.ID, "-", left)
				request(t, n, "PUT", name, h, "x", 201)
				time.Sleep(12*time.Second - left)
				request(t, n, "GET", name+"?offset=-1", nil, "", 200)
				time.Sleep(left + time.Second)
				request(t, n, "HEAD", name, nil, "", 200)
			}
		}
	})
}

func TestRenewalsThroughManyNodesDoNotShortenTTL(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withSkewedClocks(t, func(t *testing.T, c *Cluster) {
		h := Headers{"Content-Type": "text/plain", "Stream-TTL": "20"}
		request(t, c.Node("n1"), "PUT", "s", h, strings.Repeat("x", 100), 201)
		for i := range 20 { // the nodes have different clocks and collect renewals
			time.Sleep(9 * time.Second)
			request(t, c.Node(c.IDs[i%3]), "GET", "s?offset=-1", nil, "", 200)
		}
	})
}
