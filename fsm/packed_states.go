package fsm

import (
	"sync"
	"sync/atomic"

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
	cache    atomic.Pointer[freecache.Cache] // nil until it is needed

	growing  sync.Mutex // guards hasGrown
	hasGrown bool
}

// grow returns the cache for new states. freecache allocates all of its memory at once and cannot be resized, so the
// first cache has a sixteenth of the size, and an empty one of the full size replaces it when it is full.
func (p *packedStates) grow() *freecache.Cache {
	p.growing.Lock()
	defer p.growing.Unlock()
	if cache := p.cache.Load(); cache == nil {
		p.cache.Store(freecache.NewCache(p.bytesMax / 16))
	} else if !p.hasGrown && cache.EvacuateCount() > 0 {
		p.cache.Store(freecache.NewCache(p.bytesMax))
		p.hasGrown = true
	}
	return p.cache.Load()
}

// get returns a stream's state, or nil if it is not cached. The caller applies State.SkipErased.
func (p *packedStates) get(name stream.Name) (s *stream.State) {
	if cache := p.cache.Load(); cache != nil {
		_ = cache.GetFn([]byte(name), func(value []byte) error { // Any error is a miss.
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
	cache := p.grow()
	var key, value []byte
	for name, s := range states {
		key, value = append(key[:0], name...), stream.AppendState(value[:0], s)
		padding := packedPadding - len(value)%packedPadding
		value = append(value, make([]byte, padding)...)
		value[len(value)-1] = byte(padding)
		if cache.Set(key, value, 0) != nil { // The state is too large, and an older version must not stay.
			cache.Del(key)
		}
	}
}

func (p *packedStates) remove(name stream.Name) {
	if cache := p.cache.Load(); cache != nil {
		cache.Del([]byte(name))
	}
}
