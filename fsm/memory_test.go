package fsm_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// A stream that is not used takes memory only while it is among the most recently used ones.
func TestMemoryOfIdleStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const streams, anEntry = 20_000, 500
	for name, test := range map[string]struct{ cached, most int }{
		"used lately":  {2 * streams, 1000},
		"not any more": {64, 100},
	} {
		t.Run(name, func(t *testing.T) {
			// Without cgo, the tables in memory are on the heap, and their number varies. They must be small.
			engine, err := storage.Open(storage.Config{Dir: t.TempDir(), FS: vfs.Default, CacheBytes: 1 << 20, MemTableBytes: 1 << 18})
			if err != nil {
				t.Fatal(err)
			}
			defer engine.Close()
			m, err := fsm.New(engine, fsm.Config{CachedStreams: test.cached})
			if err != nil {
				t.Fatal(err)
			}
			heapBytes := func() int {
				if err := engine.Flush(); err != nil {
					t.Fatal(err)
				}
				runtime.GC()
				runtime.GC() // also frees the content of pools
				var s runtime.MemStats
				runtime.ReadMemStats(&s)
				return int(s.HeapAlloc + s.StackInuse)
			}
			index, n := uint64(0), 0
			create := func(entries int) {
				for range entries {
					var commands []stream.Command
					for range anEntry {
						n++
						commands = append(commands, stream.Create{Name: stream.Name(fmt.Sprintf("idle/%08d", n)), ContentType: "application/json"})
					}
					index++
					m.ApplyBatch([]*raft.Log{entry(index, epoch, commands...)})
				}
			}
			create(4) // allocates buffers and caches
			before := heapBytes()
			create(streams / anEntry)
			each := (heapBytes() - before) / streams
			t.Logf("%d bytes for each", each)
			if each > test.most {
				t.Fatalf("an idle stream has %d bytes, want at most %d", each, test.most)
			}
			runtime.KeepAlive(m)
		})
	}
}
