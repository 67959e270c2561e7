package fsm

import (
	"sync"

	"github.com/coocood/freecache"

	"mainstem/stream"
)

const (
	// packedBytesMin is the smallest size that freecache supports. It rounds smaller ones up.
	packedBytesMin = 512 << 10
	// packedPadding rounds up the size of each value. freecache overwrites a value in place if the new one fits, and
	// otherwise reserves twice the room. Without padding, one more byte for the stream's tail would cause that.
	packedPadding = 16
)

// packedStates holds the committed states that no longer fit into the shards of the streamCache. A decoded state takes
// about 450 bytes, and the garbage collector scans it in every cycle. An encoded one takes about 60 and has no pointers.
//
// The caller of each method holds the lock of the stream's shard.
type packedStates struct {
	bytesMax int

	mu    sync.RWMutex     // guards the following fields; the cache has locks of its own
	cache *freecache.Cache // nil until it is needed
	bytes int
}

// grow allocates the cache, or replaces one that is full with a larger one. freecache takes all of its memory at once, and
// cannot be resized. The copy happens twice, and stops all lookups for up to a few tens of milliseconds.
func (p *packedStates) grow() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cache != nil && (p.bytes == p.bytesMax || p.cache.EvacuateCount() == 0) {
		return
	}
	p.bytes = min(max(4*p.bytes, p.bytesMax/16+1, packedBytesMin), p.bytesMax)
	larger := freecache.NewCache(p.bytes)
	for entry := range p.entries {
		_ = larger.Set(entry.Key, entry.Value, 0) // It has fitted into a smaller cache.
	}
	p.cache = larger
}

// entries is an iter.Seq. The caller holds p.mu.
func (p *packedStates) entries(yield func(*freecache.Entry) bool) {
	if p.cache != nil {
		it := p.cache.NewIterator()
		for entry := it.Next(); entry != nil && yield(entry); entry = it.Next() {
		}
	}
}

// get returns a stream's state, or nil if it is not cached. The caller applies State.SkipErased.
func (p *packedStates) get(name stream.Name) (s *stream.State) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.cache != nil {
		_ = p.cache.GetFn([]byte(name), func(value []byte) error { // Any error is a miss.
			decoded, err := stream.DecodeState(value[:len(value)-int(value[len(value)-1])])
			if err == nil {
				s = &decoded
			}
			return err
		})
	}
	return s
}

// putAll adds states, and displaces those that have been unused for the longest time.
func (p *packedStates) putAll(states map[stream.Name]*stream.State) {
	if p.bytesMax < packedBytesMin {
		return
	}
	p.grow()
	p.mu.RLock()
	defer p.mu.RUnlock()
	var key, value []byte
	for name, s := range states {
		key, value = append(key[:0], name...), stream.AppendState(value[:0], s)
		padding := packedPadding - len(value)%packedPadding
		value = append(value, make([]byte, padding)...)
		value[len(value)-1] = byte(padding)
		if p.cache.Set(key, value, 0) != nil { // The state is too large, and an older version must not stay.
			p.cache.Del(key)
		}
	}
}

func (p *packedStates) remove(name stream.Name) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.cache != nil {
		p.cache.Del([]byte(name))
	}
}
