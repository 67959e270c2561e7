package vitals

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"mainstem/test/tiers"
)

func (w *watcher) request(client, stream string) {
	if weight := w.SampleRequest(); weight > 0 {
		w.CountRequest(client, stream, weight)
	}
}

func TestFewRequestsAreCountedExactlyAndAddedUp(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		for range 3 {
			for range exactRequests - 1 {
				w.request("ann", "a/b/c/d/e")
			}
			w.request("bob", "")
			pass(checkInterval)
		}
		top := SumTops([]Top{w.Top(), {}, w.Top()})
		var got []string
		for _, list := range allLists {
			for _, r := range top.Lists[list] {
				got = append(got, fmt.Sprint(r.Party, " ", r.Name, " ", r.Count, " ", top.Percent(r)))
			}
		}
		want := "client ann 1530 99, client bob 6 0, stream a/b/c/d/e 1530 99, folder a/ 1530 99, folder a/b/ 1530 99, folder a/b/c/ 1530 99"
		if strings.Join(got, ", ") != want || top.Requests != 1536 {
			t.Fatalf("got %q of %d requests, want %s", got, top.Requests, want)
		}
	})
}

// The two clients alternate, which would hide one of them from a sample of every n-th request.
func TestASampleEstimatesTheRequestsOfEachClient(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		const each = 500_000
		for range each {
			w.request("ann", "")
			w.request("bob", "")
		}
		rows := w.Tallies(BusyClients)
		// A tenth is nine standard deviations.
		if len(rows) != 2 || rows[0].Count > each*11/10 || rows[1].Count < each*9/10 {
			t.Fatalf("got %v, want about %d for each", rows, each)
		}
	})
}

func TestASampleDoesNotMakeAQuietClientLookBusy(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		for i := range 10_000 {
			w.request(fmt.Sprint(i), "")
		}
		if rows := w.Tallies(BusyClients); len(rows) == 0 || rows[0].Count != 1 {
			t.Fatalf("got %v, want one request for each client", rows)
		}
	})
}

func TestAMillionNamesStayInFixedMemory(t *testing.T) {
	tiers.Require(t, tiers.CI)
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	watch(t, func(t *testing.T, w *watcher) {
		const others, floods = 1_000_000, 10_000
		before, padding := heap(), strings.Repeat("x", 300)
		w.CountRefusalOf(RefusedBackends, Entry{Party: Client, Name: "key backend"})
		for i := range others {
			name := fmt.Sprint(i, "/", padding)
			w.CountRequest(name, name, 1)
			w.CountRefusalOf(RefusedRequests, Entry{Party: Client, Name: name})
			if i%(others/floods) == 0 {
				w.CountRequest("flood", "flood/s", 1)
			}
		}
		if grown := heap() - before; grown > 4<<20 {
			t.Fatalf("the heap has grown by %d bytes", grown)
		}
		top := SumTops([]Top{w.Top()})
		for _, list := range []List{BusyClients, BusyStreams, BusyFolders} {
			if first := top.Lists[list][0]; !strings.HasPrefix(first.Name, "flood") || first.Count > floods || first.Count < floods-(others+floods)/256 {
				t.Fatalf("got %v first in %s, want the flood", first, list)
			}
		}
		if got := top.Lists[RefusedBackends]; len(got) != 1 {
			t.Fatalf("got %v, want the backend", got)
		}
	})
}

func TestTheMostRefusedAreKeptForMinutes(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		pass(time.Second)
		const others = 20_000
		greedy := Entry{Party: Folder, Name: "greedy"}
		for i := range others {
			w.CountRefusalOf(RefusedByLimits, Entry{Party: Client, Name: fmt.Sprint(i)})
			if i%50 == 0 {
				w.CountRefusalOf(RefusedByLimits, greedy)
			}
		}
		own := w.Tallies(RefusedByLimits)
		most := SumTallies(append(own, Tally{greedy, 1000}))
		if n := most[0].Count; len(own) > rowsReported || len(most) != rowsShown || n > 1400 || n < 1400-(others+400)/256 {
			t.Fatalf("got %d rows and %v, want nearly 1400 for the folder", len(own), most)
		}
		pass(TopTime / 2)
		if len(w.Tallies(RefusedByLimits)) != len(own) {
			t.Fatal("the names have left too early")
		}
		pass(TopTime / 2)
		if got := w.Tallies(RefusedByLimits); len(got) > 0 || w.lines("greedy") > 0 {
			t.Fatalf("got %v and the log %s, want no name", got, w.String())
		}
	})
}

func TestNamesAreShortAndStayText(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		w.CountRefusalOf(RefusedByLimits, Entry{Party: Client, Name: "\x1b[2J\n\u202e\t" + strings.Repeat("€", 1000), Reason: "R"})
		r := w.Tallies(RefusedByLimits)[0]
		if len(r.Name) > nameBytesMax+utf8.UTFMax || !utf8.ValidString(r.Name) || !strings.HasPrefix(r.String(), `client "\x1b[2J\n\u202e\t€`) {
			t.Fatalf("got %q", r)
		}
	})
}

// BenchmarkRequest measures what a request pays on a busy node, with a million clients and streams.
func BenchmarkRequest(b *testing.B) {
	names := make([]string, 1<<20)
	for i := range names {
		names[i] = fmt.Sprintf("fleet/tenant-%d/device-%d/readings", i%50, i)
	}
	w := &watcher{Monitor: &Monitor{}}
	for i := 0; b.Loop(); i++ {
		w.request(names[i%len(names)], names[i%len(names)])
	}
}
