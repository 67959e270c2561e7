package admit

import (
	"fmt"
	"testing"
	"testing/synctest"

	"mainstem/httpapi/problem"
)

// excess is a connection with one request.
type excess int

func (e excess) Excess() int { return int(e) }
func (excess) Claim() bool   { return true }
func (excess) CountRefusal() {}

// nextConnection returns what a listener with steps of 10 would, if each connection has a place.
func nextConnection(l *Limits) Connection {
	set := &l.places.kinds[connection]
	if set.max == 0 {
		return nil
	}
	return excess(max(0, set.taken+1-set.max+9) / 10)
}

// follow starts live readers with own connections until one is refused. They last until the end of the test.
func follow(t *testing.T, l *Limits, who Client, count int, ofFolder bool) (all []*Reader, err error) {
	t.Helper()
	for range count {
		var p Permit
		var r *Reader
		if err = l.Admit(t.Context(), &p, who, Cost{Requests: 1, Connection: nextConnection(l)}, nil); err == nil {
			r, err = p.LiveReader(ofFolder)
		}
		p.Release()
		if err != nil {
			break
		}
		t.Cleanup(r.Release)
		all = append(all, r)
	}
	return all, err
}

func countDisplaced(all []*Reader) (n int) {
	for _, r := range all {
		select {
		case <-r.Displaced():
			n++
		default:
		}
	}
	return n
}

func TestAClientGetsAllPlacesUntilAnotherNeedsThem(t *testing.T) {
	for name, c := range map[string]struct {
		cfg      Config
		ofFolder bool
		places   int
		full     error
	}{
		"live readers":   {Config{LiveReadersMax: 100}, false, 100, problem.LiveReaders},
		"folder readers": {Config{LiveReadersMax: 100, FolderReadersMax: 10}, true, 10, problem.FolderReaders},
		"connections":    {Config{LiveReadersMax: 1000, ConnectionsMax: 128}, false, 128, problem.ReaderConnections},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLimits(t, c.cfg)
				first, err := follow(t, l, ann, 1000, c.ofFolder)
				if len(first) != c.places || err != c.full || countDisplaced(first) != 0 {
					t.Fatalf("got %d places and %v, want %d", len(first), err, c.places)
				}
				var write Permit
				if err := l.Admit(t.Context(), &write, ann, Cost{Requests: 1, Connection: nextConnection(l)}, nil); err != nil {
					t.Fatalf("the client with all places cannot write: %v", err)
				}
				write.Release()
				woken := 0
				for _, r := range first {
					r.OnDisplaced(func() { woken++ })
				}
				second, _ := follow(t, l, bob, 1000, c.ofFolder)
				if half := c.places / 2; len(second) != half || countDisplaced(first) != half || woken != half {
					t.Fatalf("the second client got %d places, and %d readers were woken; want %d", len(second), woken, half)
				}
			})
		})
	}
}

func TestNoReaderIsDisplacedAmongEqualClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{LiveReadersMax: 5})
		var all []*Reader
		for i := range 6 {
			readers, _ := follow(t, l, Client{Credential: fmt.Sprint(i)}, 1, false)
			all = append(all, readers...)
		}
		if len(all) != 5 || countDisplaced(all) != 0 {
			t.Fatalf("got %d readers, of which %d were displaced", len(all), countDisplaced(all))
		}
	})
}

func TestEachKindOfRequestLeavesConnectionsToTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{LiveReadersMax: 1000, ConnectionsMax: 100, InFlightBytesMax: 64 * mib})
		fill := func(who Client, memory int64) (accepted int) {
			for ; ; accepted++ {
				var p Permit
				t.Cleanup(p.Release)
				if l.Admit(t.Context(), &p, who, Cost{Requests: 1, Connection: nextConnection(l), Memory: memory}, nil) != nil {
					return accepted
				}
			}
		}
		reads := fill(ann, 0)
		writes := fill(ann, WriteMemoryMin)
		if others := fill(bob, WriteMemoryMin); reads != 110 || writes != 10 || others != 10 {
			t.Fatalf("got %d reads, %d writes, and %d writes of another client", reads, writes, others)
		}
	})
}

func TestLiveReadersOfOthersDoNotTakeTheReserveForWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{LiveReadersMax: 1000, ConnectionsMax: 100})
		for range 100 { // These requests cannot be displaced.
			var p Permit
			t.Cleanup(p.Release)
			if err := l.Admit(t.Context(), &p, ann, Cost{Requests: 1, Connection: nextConnection(l)}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if all, err := follow(t, l, bob, 100, false); len(all) != 10 || err != problem.ReaderConnections {
			t.Fatalf("got %d readers and %v", len(all), err)
		}
	})
}

func TestTheSettingForUsersLimitsOnlyUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{LiveReadersMax: 100, FolderReadersMax: 100, UserRequestsMax: 20})
		if all, err := follow(t, l, ann, 30, true); len(all) != 2 || err != problem.UserFolderReaders {
			t.Fatalf("got %d folders and %v", len(all), err)
		}
		if all, err := follow(t, l, ann, 30, false); len(all) != 18 || err != problem.UserReaders {
			t.Fatalf("got %d streams and %v", len(all), err)
		}
		if all, _ := follow(t, l, bob, 30, true); len(all) != 30 {
			t.Fatalf("the backend got %d folders", len(all))
		}
		all := startUploads(t, l, ann, 21, 0)
		if all[19].err != nil || all[20].err != problem.UserRequests {
			t.Fatalf("got %v and %v", all[19].err, all[20].err)
		}
	})
}
