package stream

import (
	"fmt"
	"strings"
	"testing"

	"mainstem/test/tiers"
)

// The limit does not count inherited data. Commands without data, and repeated appends, ignore it.
func TestStreamLimitCountsOwnBytes(t *testing.T) {
	r := newReplica(t)
	r.limits.StreamBytes = 10
	r.must(text("a", "12345"))
	r.must(by(add("a", "6789"), "p", 0, 0))
	before := r.text("a")
	r.rejected(StreamFull, add("a", "xy"))
	r.rejected(StreamFull, by(add("a", "xy"), "p", 0, 1))
	if got := r.text("a"); got != before {
		t.Fatalf("the stream has %q after rejected appends", got)
	}
	r.must(by(add("a", "6789"), "p", 0, 0)) // a repeated append
	r.must(by(add("a", "0"), "p", 0, 1))    // a rejected append does not use its sequence number
	r.rejected(StreamFull, add("a", "x"))
	r.must(fork("f", "a", nil, 0))
	r.must(add("f", "1234567890"))
	r.rejected(StreamFull, add("f", "x"))
	r.rejected(StreamFull, text("b", "12345678901"))
	if r.streams["b"] != nil {
		t.Fatal("a rejected create left a stream")
	}
	r.must(text("b", "1234567890"))
	r.must(closing(Append{Name: "a"}))
	r.limits = Limits{}
	r.must(add("b", "x"))
	r.limits.StreamBytes = 5 // less than the existing data
	r.rejected(StreamFull, add("b", "x"))
	r.must(Delete{Name: "b"})
}

// The data of deleted and expired streams does not count. If a command removes an expired stream,
// the limit already applies without its data.
func TestTotalLimitCountsStoredBytesOnce(t *testing.T) {
	r := newReplica(t)
	r.level, r.limits.TotalBytes = BoundsFeatureLevel-1, 20 // State does not count at this level.
	r.must(text("a", "1234567890"))
	r.must(fork("f", "a", nil, 0))
	r.must(add("f", "12345"))
	r.rejected(StoreFull, text("b", "123456"))
	r.must(text("b", ""))
	r.must(add("b", "12345"))
	r.rejected(StoreFull, add("a", "x"))
	r.must(Delete{Name: "a"}) // its data is kept for the fork
	r.rejected(StoreFull, add("b", "x"))
	r.must(Delete{Name: "f"})
	r.must(add("b", "123456789012345"))
	r.rejected(StoreFull, add("b", "x"))
	r.must(Delete{Name: "b"})

	ttl := text("c", "12345678901234567890")
	seconds := "10"
	ttl.Lifetime, _ = ParseLifetime(&seconds, nil)
	r.must(ttl)
	r.rejected(StoreFull, text("d", "x"))
	r.now = r.now.Add(11_000_000_000)
	r.must(text("c", "abcdefghijklmnopqrst"))
}

func TestForkInsideAnAppendStoresAPartOfIt(t *testing.T) {
	r := newReplica(t)
	r.must(text("a", "12345"))
	start := r.streams["a"].EarliestOffset()
	r.limits.StreamBytes = 2
	r.rejected(StreamFull, fork("f", "a", &start, 3))
	if refs := r.streams["a"].ForkCount; refs != 0 {
		t.Fatalf("a rejected fork left %d references", refs)
	}
	r.must(fork("f", "a", &start, 2))
}

// Data that is retained for a fork still counts.
func TestTrimmedDataDoesNotCountForLimits(t *testing.T) {
	r := newReplica(t)
	r.level, r.limits = BoundsFeatureLevel-1, Limits{StreamBytes: 12, TotalBytes: 12}
	half := r.must(text("a", "123456")).Next // the test replica starts a record at each sixth byte
	whole := r.must(add("a", "abcdef")).Next
	r.rejected(StreamFull, add("a", "x"))
	r.must(Trim{Name: "a", To: &half})
	r.must(add("a", "ABCDEF"))
	r.rejected(StreamFull, add("a", "x"))
	r.must(fork("f", "a", &whole, 0)) // retains the data after the earliest offset
	r.must(Trim{Name: "a", To: &whole})
	r.rejected(StreamFull, add("a", "x"))
	r.must(Delete{Name: "f"})
	r.must(Trim{Name: "a"})
	r.must(add("a", "x"))
}

// The test creates a chain of forks that each have data of their own.
func TestForkSourcesAreLimited(t *testing.T) {
	tiers.Require(t, tiers.CI)
	r := newReplica(t)
	name := func(i int) Name { return Name(fmt.Sprint(i)) }
	r.must(text(name(0), "x"))
	for i := range ForkSourcesMax {
		r.must(fork(name(i+1), name(i), nil, 0))
		r.must(add(name(i+1), "x"))
	}
	last := name(ForkSourcesMax)
	if got := len(r.text(last)); got != ForkSourcesMax+1 {
		t.Fatalf("the last fork has %d bytes, want %d", got, ForkSourcesMax+1)
	}
	r.rejected(ForkTooDeep, fork("new", last, nil, 0))
	if r.streams["new"] != nil || r.streams[last].ForkCount != 0 {
		t.Fatal("the rejected fork left a stream or a reference")
	}
	tail := r.streams[name(ForkSourcesMax-1)].Tail()
	r.rejected(ForkTooDeep, fork("new", last, &tail, 0))
	r.level = BoundsFeatureLevel - 1     // counts only the sources with inherited data
	r.must(fork("new", last, &tail, 0))  // does not inherit the own data of the last fork
	r.must(fork("newer", "new", nil, 0)) // its source has no data of its own
	r.must(fork("other", name(0), nil, 0))
}

func TestNumberOfStreamsIsLimited(t *testing.T) {
	r := newReplica(t)
	r.counts.Streams = 2
	expiring, seconds := text("a", ""), "10"
	expiring.Lifetime, _ = ParseLifetime(&seconds, nil)
	r.must(expiring)
	r.must(text("b", ""))
	r.rejected(TooManyStreams, text("c", ""))
	r.rejected(TooManyStreams, fork("c", "b", nil, 0))
	r.must(text("b", "")) // exists
	r.now = r.now.Add(11_000_000_000)
	r.must(fork("a", "b", nil, 0)) // replaces the expired stream
	r.must(Delete{Name: "b"})      // is kept for its fork
	r.rejected(TooManyStreams, text("c", ""))
	r.must(Delete{Name: "a"})
	r.must(text("c", ""))
	r.must(text("d", ""))
}

func TestForksAndProducersOfOneStreamAreLimited(t *testing.T) {
	r := newReplica(t)
	r.counts = CountLimits{Forks: 2, Producers: 2}
	r.must(text("a", "x"))
	r.must(fork("f", "a", nil, 0))
	r.must(fork("g", "a", nil, 0))
	r.rejected(TooManyForks, fork("h", "a", nil, 0))
	r.must(fork("g", "a", nil, 0)) // exists
	r.must(fork("h", "f", nil, 0))
	r.must(Delete{Name: "g"})
	r.must(fork("i", "a", nil, 0))

	r.must(by(add("a", "1"), "p", 0, 0))
	r.must(by(add("a", "2"), "q", 0, 0))
	r.rejected(TooManyProducers, by(add("a", "X"), "r", 0, 0))
	r.rejected(TooManyProducers, by(closing(Append{Name: "a"}), "r", 0, 0))
	r.must(by(add("a", "3"), "p", 0, 1))
	r.must(by(add("a", "4"), "q", 1, 0))
	r.must(add("a", "5"))
	r.must(by(add("f", "x"), "r", 0, 0))
	if got := r.text("a"); got != "x12345" {
		t.Fatalf("the stream contains %q", got)
	}
}

// Each command needs exactly the room that docs/limits.md states. Older entries need room for data only.
func TestTotalLimitCountsState(t *testing.T) {
	const created = 64 + len("new") + len("text/plain")
	long := strings.Repeat("x", 100)
	lease := &LeaseRequest{Seconds: 5, Will: long}
	for name, tt := range map[string]struct {
		command Command
		bytes   int
	}{
		"name":             {text("new", ""), created},
		"content type":     {Create{Name: "new", ContentType: "text/plain; a=b"}, created + len("; a=b")},
		"will of a stream": {Create{Name: "new", ContentType: "text/plain", Lease: lease}, created + 100},
		"fork":             {fork("new", "a", nil, 0), created + len("a") + 16},
		"heartbeat":        {Append{Name: "a", Lease: lease}, 100},
		"will":             {Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte("x")}, Lease: lease}, 101},
		"Stream-Seq":       {Append{Name: "a", Close: true, Seq: long}, 100},
		"producer":         {by(add("a", "x"), long, 0, 0), 1 + 16 + 100},
	} {
		for _, level := range []byte{BoundsFeatureLevel - 1, BoundsFeatureLevel} {
			t.Run(fmt.Sprint(name, level), func(t *testing.T) {
				r := newReplica(t)
				r.must(text("a", "x"))
				r.level, r.limits.TotalBytes = level, r.StoredBytes()+r.Usage().Bytes+uint64(tt.bytes)-1
				if level == BoundsFeatureLevel {
					r.rejected(StoreFull, tt.command)
					r.limits.TotalBytes++
				}
				r.must(tt.command)
			})
		}
	}
}

func TestFullStoreAcceptsCommandsThatAddNothing(t *testing.T) {
	r := newReplica(t)
	lease := &LeaseRequest{Seconds: 5, Will: "bye"}
	r.must(Create{Name: "a", ContentType: "text/plain", Lease: lease})
	r.must(text("b", ""))
	r.must(by(add("b", "x"), "p", 0, 0))
	r.limits.TotalBytes = 1
	r.must(Append{Name: "a", Lease: lease})
	r.must(ExpireLease{Name: "a", Version: r.streams["a"].LeaseVersion()})
	if got := r.text("a"); got != "bye" {
		t.Fatalf("the stream contains %q, want the will, which has its room already", got)
	}
	r.must(by(closing(Append{Name: "b"}), "p", 0, 1))
	r.must(Delete{Name: "b"})
}
