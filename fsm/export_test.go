package fsm

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"mainstem/stream"
)

// ChunkCacheBytes returns the size of the chunk cache.
func (m *Machine) ChunkCacheBytes() int64 { return m.chunks.chunks.Bytes() }

// ApplyWithoutCommit executes an entry, and returns what the transaction then holds in memory.
func (m *Machine) ApplyWithoutCommit(l *raft.Log) (batchBytes, copies int) {
	if _, err := m.applyEntry(l); err != nil {
		panic(err)
	}
	return m.txn.batch.Bytes(), len(m.txn.prefixes)
}

// SweepOnce runs one interval of Sweep.
func (m *Machine) SweepOnce(ctx context.Context, now stream.Time, submit func(context.Context, stream.Command) error) error {
	return errors.Join(m.sweep(ctx, now, OneByOne(submit)), m.trimDue(ctx, now, OneByOne(submit)))
}

// OneByOne returns a Submit that passes each command to submit.
func OneByOne(submit func(context.Context, stream.Command) error) Submit {
	return func(ctx context.Context, commands ...stream.Command) (err error) {
		for _, c := range commands {
			err = errors.Join(err, submit(ctx, c))
		}
		return err
	}
}

// ForgetProbes makes the next search begin without the results of earlier ones.
func (m *Machine) ForgetProbes() { m.cache.probes.clear() }
