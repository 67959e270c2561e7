package storage

import (
	"fmt"

	"mainstem/stream"
)

// The tables of the blocks of folders. BlockIndex orders the blocks by their ends.
const (
	tableBlocks       = 'b'
	tableClientBlocks = 'c'
	tableBlockTotal   = 'd'
)

func blockKey(table byte, digest stream.Digest) []byte {
	return append([]byte{prefixPurges, table}, digest[:]...)
}

func blockTotalKey() []byte { return []byte{prefixPurges, tableBlockTotal} }

// Block returns the block of a folder, or the zero value.
func (e *Engine) Block(folder stream.Digest) (block stream.Block, err error) {
	const operation = "read the block of a folder"
	encoded, ok, err := e.get(operation, blockKey(tableBlocks, folder))
	if !ok || err != nil {
		return block, err
	}
	block, err = stream.DecodeBlock(encoded)
	return block, wrapError(operation, e.cfg.Dir, err)
}

// EachBlock visits the blocks in the order of their folders' digests until visit returns false. It begins behind after,
// unless that is nil.
func (e *Engine) EachBlock(after *stream.Digest, visit func(stream.Digest, stream.Block) bool) error {
	table := []byte{prefixPurges, tableBlocks}
	lower := table
	if after != nil {
		lower = append(blockKey(tableBlocks, *after), 0)
	}
	return e.each("list the blocks of folders", lower, []byte{prefixPurges, tableBlocks + 1}, func(key, value []byte) (bool, error) {
		if len(key) != len(table)+len(stream.Digest{}) {
			return false, fmt.Errorf("%w: key %x of a block has a wrong length", ErrCorrupt, key)
		}
		block, err := stream.DecodeBlock(value)
		return err == nil && visit(stream.Digest(key[len(table):]), block), err
	})
}

// BlockCount returns the number of blocks of a client.
func (e *Engine) BlockCount(client stream.Digest) (n uint64, err error) {
	_, err = e.getNumbers("read the number of blocks of a client", blockKey(tableClientBlocks, client), &n)
	return n, err
}

// BlockTotal returns the number of all blocks.
func (e *Engine) BlockTotal() (n uint64, err error) {
	_, err = e.getNumbers("read the number of blocks", blockTotalKey(), &n)
	return n, err
}

// ReplaceBlock replaces the block of a folder, and its entry in BlockIndex. Either block can be the zero value.
func (b *Batch) ReplaceBlock(folder stream.Digest, old, next stream.Block) {
	b.putOrDelete(next != stream.Block{}, blockKey(tableBlocks, folder), stream.AppendBlock(nil, next))
	b.Reschedule(BlockIndex, stream.Name(folder[:]), old.End(), next.End())
}

// SetBlockCount stores the result of Engine.BlockCount.
func (b *Batch) SetBlockCount(client stream.Digest, n uint64) {
	b.putOrDelete(n > 0, blockKey(tableClientBlocks, client), appendNumbers(nil, n))
}

// SetBlockTotal stores the result of Engine.BlockTotal.
func (b *Batch) SetBlockTotal(n uint64) { b.putOrDelete(n > 0, blockTotalKey(), appendNumbers(nil, n)) }
