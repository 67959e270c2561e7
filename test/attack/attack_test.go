package attack

import (
	"context"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	shortAttack  = 3 * time.Second  // in CI
	soakAttack   = time.Minute      // in the soak tier
	baselineTime = 20 * time.Second // without an attack, for comparison
	// memoryMax is the most memory that one node may use during an attack.
	memoryMax = 700 << 20
)

// attack is a kind of attack. prepare may be nil. run attacks until the context ends, with a
// limited number of connections and a limited rate. It fails the test if the attacker achieves
// something that must be impossible.
type attack struct {
	prepare func(t *testing.T, s *target)
	run     func(ctx context.Context, t *testing.T, s *target)
}

var attacks = map[string]attack{
	"requests to the peer port":        {run: sendPeerRequests},
	"incomplete peer handshakes":       {run: holdPeerConnections},
	"false gossip":                     {run: sendFalseGossip},
	"incomplete requests":              {run: sendIncompleteRequests},
	"large headers":                    {run: sendLargeHeaders},
	"unknown key IDs":                  {prepare: waitForFetchPause, run: sendUnknownKeyIDs},
	"incomplete large appends":         {prepare: createShared("shared/writer"), run: sendIncompleteAppends},
	"connections in the fast path":     {prepare: createShared("shared/writer"), run: holdFastPathConnections},
	"rights in the fast path":          {prepare: createShared("shared/writer"), run: reuseFastPathRights},
	"readers that stop reading":        {prepare: fillShared("shared/reader"), run: stopReading},
	"a long chain of forks":            {prepare: createForker, run: forkForks},
	"many subscriptions to one stream": {run: subscribeOften},
}

// TestOtherClientsWorkDuringAttacks runs each attack for a few seconds. In the soak tier, each attack takes a
// minute, and the test also prints the latency of other clients before the attack.
func TestOtherClientsWorkDuringAttacks(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	harness.NeedLinux(t) // for the peak of the memory
	s := newTarget(t, 3)
	s.started = time.Now()
	others := newOtherClients(t, s)
	others.run(time.Second) // fills caches
	for name, a := range attacks {
		t.Run(name, func(t *testing.T) {
			if a.prepare != nil {
				a.prepare(t, s)
			}
			var baseline report
			took := shortAttack
			if tiers.Includes(tiers.Soak) {
				took, baseline = soakAttack, others.run(baselineTime)
			}
			ctx, cancel := context.WithTimeout(t.Context(), took+time.Second)
			defer cancel()
			done := make(chan struct{})
			go func() {
				defer close(done)
				a.run(ctx, t, s)
			}()
			time.Sleep(time.Second / 2) // The attack starts first.
			seen := others.run(took)
			cancel()
			<-done
			s.check(t, seen)
			t.Logf("%d requests of other clients, p99 %v; before the attack %v", len(seen.latencies), seen.p99(),
				baseline.p99())
		})
	}
	s.WaitEqual()
}

// check fails the test if a process has exited or if a request of another client failed.
func (s *target) check(t *testing.T, seen report) {
	t.Helper()
	for _, n := range s.Nodes {
		if !n.Running() {
			t.Fatalf("node %s has exited", n.ID)
		}
		if peak, err := n.PeakMemory(); err != nil || peak > memoryMax {
			t.Errorf("node %s used %d MiB, %v", n.ID, peak>>20, err)
		}
	}
	if len(seen.failures) > 0 {
		t.Errorf("%d of %d requests of other clients failed, the first one: %s", len(seen.failures),
			len(seen.latencies), seen.failures[0])
	}
}
