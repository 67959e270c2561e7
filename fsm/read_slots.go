package fsm

// Pebble loads a whole block to return one value, and a block can contain the largest append. The
// size is unknown before the load. Readers therefore take a slot, which limits this memory to a few
// blocks. The goroutine of Raft takes no slot. Neither do List and AppendStart: one listing
// can read thousands of blocks, so the caller limits the listings as a whole.
const readSlotsMax = 8

// slots limits concurrent reads of the database. A reader must not wait for a client or for a
// second slot while it has one.
type slots chan struct{}

func (s slots) acquire() { s <- struct{}{} }
func (s slots) release() { <-s }

// anyMemory is a stream.Memory without a limit.
type anyMemory struct{}

func (anyMemory) Reserve(int) bool { return true }
