//go:build !race

package httpapi_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"

	"mainstem/httpapi"
	"mainstem/stream"
)

// The default of limits.max_live_readers in a container depends on this size. The race detector enlarges the stacks.
func TestAnIdlePartNeedsAtMost24KiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		parts := make([]part, 100)
		for i := range parts {
			n.apply(true, create(stream.Name(fmt.Sprint(i)), text, "a"))
			parts[i] = streamPart(t, s, fmt.Sprint(i))
		}
		const requests = 20
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		var before, started, collected runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for range requests {
			startSharedRead(t, s, parts)
			synctest.Wait()
		}
		runtime.ReadMemStats(&started) // before a collection shrinks the stacks
		runtime.GC()
		runtime.ReadMemStats(&collected)
		count := int64(requests * len(parts))
		stack, heap := int64(started.StackInuse-before.StackInuse)/count, int64(collected.HeapAlloc-before.HeapAlloc)/count
		if t.Logf("%d bytes of stack, %d of heap", stack, heap); stack+heap > 24<<10 {
			t.Fatalf("got %d bytes for each part, want at most 24 KiB", stack+heap)
		}
	})
}
