package storage

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestReadNeedsNoDiskAfterReadAhead(t *testing.T) {
	for _, size := range []uint64{100, 4 << 10, 64 << 10} {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int64
			cfg := testConfig(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt {
					reads.Add(1)
				}
				return nil
			})))
			cfg.CacheBytes, cfg.MemTableBytes = 64<<20, 4<<20
			e := must1[*Engine](t)(Open(cfg))
			defer e.Close()
			const end = 1 << 20
			commit(t, e, 1, func(b *Batch) {
				for pos := uint64(0); pos < end; pos += size {
					b.PutRecord(1, pos, make([]byte, size))
				}
			})
			if err := e.Flush(); err != nil {
				t.Fatal(err)
			}
			e.ReadAhead(1, 0, end/2)
			synctest.Wait()
			half := reads.Load()
			e.ReadAhead(1, end/4, end)
			synctest.Wait()
			all := reads.Load()
			err := e.Records(1, 0, func(uint64, []byte) bool { return true })
			if got := reads.Load() - all; err != nil || got != 0 || half == all {
				t.Fatalf("records of %d bytes: got %d reads after %d and %d, %v", size, got, half, all, err)
			}
		})
	}
}
