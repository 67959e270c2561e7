package namewatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func same(name string) string { return name }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestEachReaderGetsEachChangeOnce(t *testing.T) {
	var r Registry
	fast, slow, all := r.Watch("a/", same), r.Watch("a/", same), r.Watch("", same)
	_, _, changed := slow.Take()
	for _, name := range []string{"a/2", "a/1", "a/2", "a", "b/1"} {
		r.Changed(name)
		fast.Take()
	}
	if names, _, _ := slow.Take(); !slices.Equal(names, []string{"a/1", "a/2"}) || !isClosed(changed) {
		t.Errorf("the slow reader got %v, woken: %v", names, isClosed(changed))
	}
	if names, _, changed := slow.Take(); len(names) > 0 || isClosed(changed) {
		t.Errorf("the slow reader got %v again", names)
	}
	if names, _, _ := all.Take(); len(names) != 4 {
		t.Errorf("the reader of all names got %v", names)
	}
	r.AllChanged()
	for _, w := range []*Watch{fast, slow, all} {
		if _, all, _ := w.Take(); !all {
			t.Error("a reader has missed AllChanged")
		}
		w.Close()
	}
	if n := r.groups.Load().Len(); n != 0 {
		t.Errorf("%d prefixes remain", n)
	}
}

func TestMemoryOfASlowReaderIsBounded(t *testing.T) {
	var r Registry
	fast, slow := r.Watch("", same), r.Watch("", same)
	selective := r.Watch("", func(name string) string { return strings.Repeat("key", strings.Count(name, "1000")) })
	for i := range 3 * NamesMax {
		r.Changed(fmt.Sprint(i))
		if _, all, _ := fast.Take(); all || len(slow.changes.names) > NamesMax {
			t.Fatalf("change %d: all is %v, and %d names wait", i, all, len(slow.changes.names))
		}
	}
	if _, all, _ := slow.Take(); !all {
		t.Error("the slow reader has lost changes silently")
	}
	if names, all, _ := selective.Take(); all || !slices.Equal(names, []string{"key"}) {
		t.Errorf("ignored names count for a reader: %v, %v", names, all)
	}
}

func TestWriterDoesNoWorkForEachReader(t *testing.T) {
	var r Registry
	calls := 0
	count := func(name string) string { calls++; return name }
	own := r.Watch("users/42/", count)
	change := func() { r.Changed("users/42/chat") }
	alone := testing.AllocsPerRun(100, change)
	var others []*Watch
	for i := range 2000 {
		others = append(others, r.Watch(fmt.Sprintf("users/42%d/", i), count), r.Watch(fmt.Sprintf("users/42/chat%d", i), count))
		r.Watch("users/42/", count)
	}
	if crowded := testing.AllocsPerRun(100, change); crowded != alone || calls != 0 {
		t.Errorf("%v allocations instead of %v, and %d calls of readers", crowded, alone, calls)
	}
	for _, w := range others {
		if isClosed(w.group.changed) || !w.group.pending.isEmpty() {
			t.Fatalf("the reader of %s was notified", w.group.prefix)
		}
	}
	if names, _, _ := own.Take(); len(names) != 1 {
		t.Errorf("the reader of the prefix got %v", names)
	}
}

// A writer that visits the group of another prefix panics, because it is missing.
func TestWriterVisitsNoOtherPrefix(t *testing.T) {
	var r Registry
	own := r.Watch("users/42/", same)
	tree := r.groups.Load()
	for _, prefix := range []string{"a", "users/4/", "users/421/", "users/42/chat/", "users/42/other", "z"} {
		tree, _, _ = tree.Insert([]byte(prefix), nil)
	}
	r.groups.Store(tree)
	r.Changed("users/42/chat")
	if names, _, _ := own.Take(); len(names) != 1 {
		t.Errorf("the reader of the prefix got %v", names)
	}
}
