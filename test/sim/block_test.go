package sim

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/tiers"
)

func TestABlockLeavesNoStreamAndOutlastsEachNode(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		leader := c.WaitLeader()
		call := func(n *Node, method, query string) string {
			w := httptest.NewRecorder()
			if n.Streams.ServeHTTP(w, httptest.NewRequest(method, "/v1/streams?prefix=users/4/"+query, nil)); w.Code != 200 {
				t.Fatal(w.Body)
			}
			return w.Body.String()
		}
		time.Sleep(5 * time.Second) // for the feature level
		var writers sync.WaitGroup
		for _, n := range c.Running() {
			request(t, n, "PUT", "users/4/"+n.ID, text, "x", 201)
			writers.Go(func() { // until the first refusal
				for i := range 1000 {
					if r, err := n.Request("PUT", fmt.Sprint("users/4/", n.ID, "-", i), text, "x"); err != nil || r.Status != 201 {
						return
					}
				}
			})
		}
		follower := c.Node(c.Others(leader.ID)[0])
		call(follower, "DELETE", "&block=120")
		writers.Wait()
		if list := call(leader, "GET", ""); strings.Contains(list, "users/4/") {
			t.Fatalf("these streams remain: %s", list)
		}

		eraseAndWait(t, leader) // It drops the log, so an empty node needs a snapshot.
		c.wipe(leader.ID)
		c.WaitLeader(c.Others(leader.ID)...)
		c.Start(leader.ID)
		c.WaitReady()
		c.Crash(c.IDs...)
		for _, id := range c.IDs {
			c.Start(id)
		}
		c.WaitReady()
		for _, n := range c.Running() {
			request(t, n, "PUT", "users/4/late", text, "x", 409)
		}
		c.WaitEqual()

		time.Sleep(2 * time.Minute)
		for _, n := range c.Running() {
			if total, err := n.Engine.BlockTotal(); total != 0 || err != nil {
				t.Errorf("after its end, %s has %d blocks: %v", n.ID, total, err)
			}
		}
		request(t, c.WaitLeader(), "PUT", "users/4/late", text, "x", 201)
		c.WaitEqual()
	})
}
