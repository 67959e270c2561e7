package sim

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// mutantSeeds is the number of seeds of which at least one must detect a mutant.
const mutantSeeds = 3

// TestMutantsAreDetected breaks guarantees on purpose, and checks that Check reports it.
func TestMutantsAreDetected(t *testing.T) {
	tiers.Require(t, tiers.Release)
	mutants := map[string]struct {
		change func(*Options)
		want   string // part of an expected error
	}{
		"acknowledges uncommitted appends": {func(o *Options) { o.Consensus = acknowledgeUncommitted }, "acknowledged, but"},
		"proposes appends twice":           {func(o *Options) { o.Consensus = proposeTwice }, "stored 2 times"},
		"reads without a read index":       {func(o *Options) { o.Consensus = readWithoutIndex }, "not linearizable"},
		"reads lose a byte":                {func(o *Options) { o.Database = loseByte }, "differs from the stream"},
		"applies with its own clock":       {func(o *Options) { o.Machine = applyWithOwnClock }, "databases differ"},
	}
	for name, mutant := range mutants {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= mutantSeeds; seed++ {
				h, _ := scenario(t, seed, faultTime/2, mutant.change)
				r := Check(h)
				for _, text := range r.Errors {
					if strings.Contains(text, mutant.want) {
						t.Logf("detected with seed %d by %d errors, such as: %s", seed, len(r.Errors), text)
						return
					}
				}
				t.Logf("not detected with seed %d; %d other errors", seed, len(r.Errors))
			}
			t.Fatal("the mutant was not detected")
		})
	}
}

// submitter is an httpapi.Consensus with another method Submit.
type submitter struct {
	httpapi.Consensus
	submit func(ctx context.Context, c stream.Command) (stream.Result, error)
}

func (s submitter) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	return s.submit(ctx, c)
}

// acknowledgeUncommitted acknowledges appends that may not be committed, with the offset that they
// would have.
func acknowledgeUncommitted(n *Node, inner httpapi.Consensus) httpapi.Consensus {
	return submitter{inner, func(ctx context.Context, c stream.Command) (stream.Result, error) {
		result, err := inner.Submit(ctx, c)
		a, ok := c.(stream.Append)
		if err == nil || !ok {
			return result, err
		}
		info, _, _ := n.Machine.Info(a.Name)
		info.Tail.Pos += uint64(len(a.Body.Data))
		return stream.Result{Outcome: stream.Outcome{Next: info.Tail}}, nil
	}}
}

// proposeTwice sometimes proposes an append twice, like a client that repeats a request of unknown
// outcome.
func proposeTwice(_ *Node, inner httpapi.Consensus) httpapi.Consensus {
	return submitter{inner, func(ctx context.Context, c stream.Command) (stream.Result, error) {
		if _, ok := c.(stream.Append); ok && rand.IntN(500) == 0 {
			_, _ = inner.Submit(ctx, c)
		}
		return inner.Submit(ctx, c)
	}}
}

// withoutReadIndex is an httpapi.Consensus whose reads do not wait for a read index.
type withoutReadIndex struct{ httpapi.Consensus }

func (withoutReadIndex) WaitCurrent(context.Context) error { return nil }

func readWithoutIndex(_ *Node, inner httpapi.Consensus) httpapi.Consensus {
	return withoutReadIndex{inner}
}

// losingReader sometimes loses the first byte of a response.
type losingReader struct{ httpapi.Database }

func loseByte(_ *Node, inner httpapi.Database) httpapi.Database { return losingReader{inner} }

func (r losingReader) ReadWithin(name stream.Name, from stream.From, limit int, m stream.Memory) (stream.Chunk, error) {
	c, err := r.Database.ReadWithin(name, from, limit, m)
	if err == nil && len(c.Body) > 1 && rand.IntN(50) == 0 {
		c.Body = c.Body[1:]
	}
	return c, err
}

// ownClockMachine uses the clock of its node instead of the time in the log.
type ownClockMachine struct {
	cluster.Machine
	now func() time.Time
}

func applyWithOwnClock(n *Node, inner cluster.Machine) cluster.Machine {
	return ownClockMachine{inner, n.Clock.Now}
}

func (m ownClockMachine) ApplyBatch(logs []*raft.Log) []any {
	changed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		one := *l
		if l.Type == raft.LogCommand {
			one.Data = bytes.Clone(l.Data)
			_ = stream.SetTime(one.Data, stream.TimeOf(m.now())) // all entries have a header
		}
		changed[i] = &one
	}
	return m.Machine.ApplyBatch(changed)
}
