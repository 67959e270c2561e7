package stream

import "testing"

func TestEraseRequiresADeletedStream(t *testing.T) {
	r := newReplica(t)
	r.rejected(NotFound, Erase{Name: "a"})
	r.must(text("a", "abc"))
	r.rejected(NotDeleted, Erase{Name: "a"})
	r.must(fork("f", "a", nil, 0))
	r.must(add("f", "own"))
	r.must(Delete{Name: "a"})
	for range 2 {
		r.must(Erase{Name: "a"})
		if got := r.text("f"); got != "own" {
			t.Fatalf("the fork has %q", got)
		}
	}
	if len(r.data[1]) != 0 {
		t.Fatalf("the data is still there: %v", r.data[1])
	}
	r.rejected(Erased, fork("g", "f", at(1, 0), 0))
	r.must(fork("g", "f", nil, 0))
	r.must(Delete{Name: "f"})
	r.must(Erase{Name: "f"}) // g inherits data from f and from a
	if got := r.text("g"); got != "" {
		t.Fatalf("the fork of the fork has %q", got)
	}
	r.must(Delete{Name: "g"})
	if len(r.streams) != 0 {
		t.Fatalf("remaining: %v", r.streams)
	}
}
