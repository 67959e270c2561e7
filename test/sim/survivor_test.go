package sim

import (
	"strings"
	"testing"
	"time"

	"mainstem/test/tiers"
)

func TestSurvivorThatRestartsDoesNotClaimThatAStreamIsMissing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Seed: 5})
		local := Headers{"Stream-Read-Consistency": "local"}
		request(t, c.Node("n1"), "PUT", "s", text, "x", 201)
		for _, id := range c.IDs {
			request(t, c.Node(id), "GET", "s", nil, "", 200)
			if got := request(t, c.Node(id), "GET", "other", local, "", 404); !strings.Contains(got.Body, "does not exist") {
				t.Fatalf("%s with a leader: got %s", id, got.Body)
			}
		}
		c.Crash(c.IDs...)
		n := c.Start("n1")
		time.Sleep(5 * time.Second)
		if got := request(t, n, "GET", "s", local, "", 404); !strings.Contains(got.Body, "not caught up") {
			t.Fatalf("got %s", got.Body)
		}
	})
}
