package node_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"mainstem/internal/closers"
	"mainstem/internal/faultfs"
	"mainstem/node"
	"mainstem/storage"
	"mainstem/stream"
)

// openFillable opens a node whose database can write only while isFull is false.
func openFillable(t *testing.T) (_ *node.Node, isFull *atomic.Bool) {
	isFull = new(atomic.Bool)
	fs := faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
		if isFull.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, "database") {
			return syscall.ENOSPC
		}
		return nil
	})
	n := openWith(t, node.Config{Database: storage.Config{MemTableBytes: 1 << 20}, Environment: node.Environment{FS: fs}})
	submit(t, n, stream.Create{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: []byte("data")}})
	return n, isFull
}

// closeAll closes a node as its process does. The channel is closed when the close has ended.
func closeAll(t *testing.T, n *node.Node) (<-chan struct{}, error) {
	var parts closers.Stack
	closed := make(chan struct{})
	parts.Push("end", func() error { close(closed); return nil })
	parts.PushWhole("storage", n.Storage)
	parts.PushWhole("node", n)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ctx, cancel = n.UntilStuck(ctx)
	defer cancel()
	return closed, parts.CloseUntil(ctx)
}

func TestNoFlushOnAFullDiskHoldsUpTheClose(t *testing.T) {
	for name, flush := range map[string]func(*testing.T, *node.Node){
		"none":     func(*testing.T, *node.Node) {},
		"snapshot": func(_ *testing.T, n *node.Node) { n.Cluster.RequestSnapshot() },
		"erase":    func(t *testing.T, n *node.Node) { submit(t, n, stream.Purge{}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, isFull := openFillable(t)
				time.Sleep(5 * time.Second) // for the feature level
				isFull.Store(true)
				flush(t, n)
				time.Sleep(10 * time.Second)
				closed, err := closeAll(t, n)
				isFull.Store(false)
				<-closed
				if err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// The write holds mutexes, so this test cannot use virtual time.
func TestAWriteThatWaitsForAFullDiskEndsTheWaitForTheClose(t *testing.T) {
	t.Parallel()
	n, isFull := openFillable(t)
	isFull.Store(true)
	n.Engine.Stop()
	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for writing.Err() == nil {
			_, _ = n.Cluster.Submit(writing, stream.Append{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: make([]byte, 64<<10)}})
		}
	})
	for end := time.Now().Add(time.Minute); !n.Engine.IsStuck() && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	writer.Wait()
	closed, err := closeAll(t, n)
	isFull.Store(false)
	<-closed
	var hang *closers.HangError
	if !errors.Is(err, node.ErrStuck) || !errors.As(err, &hang) || !strings.HasPrefix(hang.Part, "node: ") {
		t.Fatalf("got %v, want ErrStuck with a part of the node", err)
	}
}
