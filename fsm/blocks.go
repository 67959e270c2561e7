package fsm

import (
	"context"

	"mainstem/storage"
	"mainstem/stream"
)

// blocks stores the blocks of folders, and implements stream.BlockView. Only their number stays in memory, so that a
// creation reads nothing while no folder is blocked.
type blocks struct {
	engine  *storage.Engine
	globals *storage.Globals // of the transaction
	total   uint64
	// The changes are in the batch, which the engine does not read before the commit.
	uncommitted       map[stream.Digest]stream.Block // by folder
	uncommittedCounts map[stream.Digest]uint64       // by client
}

func loadBlocks(engine *storage.Engine, globals *storage.Globals) (*blocks, error) {
	total, err := engine.BlockTotal()
	return &blocks{engine, globals, total, map[stream.Digest]stream.Block{}, map[stream.Digest]uint64{}}, err
}

func (b *blocks) HasBlocks() bool { return b.total > 0 }

func (b *blocks) Block(folder stream.Digest) stream.Block {
	block := b.storedBlock(folder)
	if block != (stream.Block{}) {
		block.Since = b.globals.ClockRepairs.Adjust(block.Since, b.globals.Now)
	}
	return block
}

func (b *blocks) BlockCount(client stream.Digest) uint64 {
	if n, ok := b.uncommittedCounts[client]; ok {
		return n
	}
	n, err := b.engine.BlockCount(client)
	must(err)
	return n
}

func (b *blocks) storedBlock(folder stream.Digest) stream.Block {
	if block, ok := b.uncommitted[folder]; ok {
		return block
	}
	block, err := b.engine.Block(folder)
	must(err)
	return block
}

// changeBlock adds a change to the batch.
func (b *blocks) changeBlock(c *stream.BlockChange, batch *storage.Batch) {
	old := b.storedBlock(c.Folder)
	if old == c.Block {
		return
	}
	b.uncommitted[c.Folder] = c.Block
	batch.ReplaceBlock(c.Folder, old, c.Block)
	if old != (stream.Block{}) {
		b.total--
		b.setBlockCount(old.Client, b.BlockCount(old.Client)-1, batch)
	}
	if c.Block != (stream.Block{}) {
		b.total++
		b.setBlockCount(c.Block.Client, b.BlockCount(c.Block.Client)+1, batch)
	}
	batch.SetBlockTotal(b.total)
}

func (b *blocks) setBlockCount(client stream.Digest, n uint64, batch *storage.Batch) {
	b.uncommittedCounts[client] = n
	batch.SetBlockCount(client, n)
}

// stageBlocks prepares for the commit of the batch.
func (b *blocks) stageBlocks() {
	clear(b.uncommitted)
	clear(b.uncommittedCounts)
}

// EachBlock visits the blocks in the order of their digests until visit returns false. It begins behind after, unless
// that is nil. A block that has ended is included until the leader has removed it.
func (m *Machine) EachBlock(after *stream.Digest, visit func(stream.Digest, stream.Block) bool) error {
	globals := m.engine.Globals()
	return m.reportCorruption(m.engine.EachBlock(after, func(folder stream.Digest, block stream.Block) bool {
		block.Since = globals.ClockRepairs.Adjust(block.Since, globals.Now)
		return visit(folder, block)
	}))
}

// sweepBlocks lets the rules check each block whose stored end is not after a time.
func (m *Machine) sweepBlocks(ctx context.Context, until stream.Time, submit Submit) error {
	return m.submitDue(ctx, storage.BlockIndex, until, submit, func(digest stream.Name) stream.Command {
		c := stream.UnblockFolder{OnlyIfEnded: true}
		copy(c.Folder[:], digest)
		return c
	})
}
