package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// keepingLog accepts all commands. Like Raft, it keeps the envelopes of the proposals without a copy.
type keepingLog struct {
	Membership
	Machine
	envelopes [][]byte
}

func (*keepingLog) CheckCommands([]byte) error { return nil }
func (*keepingLog) CheckEnvelope([]byte) error { return nil }
func (*keepingLog) inFlightMax() int           { return 1 }
func (*keepingLog) expectsMore() bool          { return false }

func (l *keepingLog) send(b *batch) {
	time.Sleep(time.Second)
	l.envelopes = append(l.envelopes, newProposal(b).envelope)
	b.finish(make(echo, b.commands))
}

func TestALaterCommandDoesNotChangeAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &keepingLog{}
		limits := batchLimits{bytes: entryBytesMax, commands: 1, envelopes: 1}
		p := &proposer{membership: log, machine: log, batches: newBatcher(limits, log, new(tasks.Group)),
			unpacked: newUnpackedBudget(1 << 30)}
		ended, end := context.WithCancel(t.Context())
		end()
		var want [][]byte
		for size := 1; size < 2*copiedBytesMax; size += 100 {
			for _, ctx := range []context.Context{ended, t.Context(), t.Context()} { // The first caller leaves its command in a batch.
				c := stream.Append{Name: "s", Body: stream.Payload{Data: fmt.Appendf(nil, "%0*d", size, len(want))}}
				want = append(want, stream.AppendToEnvelope(stream.NewEnvelope(nil), c))
				if _, err := p.submit(ctx, c, nil); errors.Is(err, peer.ErrOutcomeUnknown) != (ctx == ended) {
					t.Fatalf("command %d: got the error %v", len(want), err)
				}
			}
		}
		for i := range want {
			if !bytes.Equal(log.envelopes[i], want[i]) {
				t.Fatalf("the envelope %d has changed", i)
			}
		}
	})
}
