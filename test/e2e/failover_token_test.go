package e2e

import (
	"strings"
	"testing"

	"mainstem/test/harness"
)

// A follower starts its election with a request to itself, which the handshake of a join token must not refuse.
func TestFollowersWithAJoinTokenReplaceAKilledLeaderAtOnce(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	token := harness.JoinTokenIn(t, harness.Dir(t))
	c := harness.NewCluster(t, 3, append([]string{"--join-token-file", token, "--log-level", "debug"}, longElectionTimeouts...)...)
	c.Start()
	logs := func(text string) bool {
		return strings.Contains(c.Nodes[0].Log()+c.Nodes[1].Log()+c.Nodes[2].Log(), text)
	}
	// On a busy machine, the heartbeat timeout can come first.
	for kills := 0; !logs("the process of the leader has ended; this node becomes a candidate"); kills++ {
		if kills == 5 {
			t.Fatal("no follower has noticed the end of a leader")
		}
		c.WaitReady()
		killed, followers := c.Leader(), c.Followers()
		killed.Kill()
		checkWrites(t, followers)
		killed.Start()
	}
	if logs("this node could not become a candidate") {
		t.Error("a follower had to wait for the heartbeat timeout")
	}
}
