package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// logEndsFunc implements logEnds.
type logEndsFunc func(string) (uint64, time.Time)

func (f logEndsFunc) logEnd(id string) (uint64, time.Time) { return f(id) }

// newRetainingLog returns a log with entries of 1 KiB.
func newRetainingLog(t *testing.T, entries int, ends logEndsFunc) (retainingLog, *raft.InmemStore) {
	t.Helper()
	store := raft.NewInmemStore()
	sized := newSizedLog(store)
	l := retainingLog{sized, newSnapshotTransfers(sized, ends), raft.NewInmemSnapshotStore(),
		func(_, last uint64) uint64 { return last }}
	grow(t, l, entries)
	return l, store
}

// begun begins a transfer to the member x.
func begun(t *testing.T, l retainingLog, index uint64) *snapshotTransfer {
	t.Helper()
	transfer, err := l.transfers.begin("x", index)
	if err != nil {
		t.Fatal(err)
	}
	return transfer
}

// installed begins a transfer whose member has the snapshot.
func installed(t *testing.T, l retainingLog, index uint64) {
	t.Helper()
	l.transfers.answered(begun(t, l, index), true)
}

func grow(t *testing.T, l retainingLog, entries int) {
	t.Helper()
	for range entries {
		if err := l.StoreLog(&raft.Log{Index: l.lastIndex() + 1, Data: make([]byte, 1<<10)}); err != nil {
			t.Fatal(err)
		}
	}
}

// If the entries after a snapshot were removed during its transfer, the member would need the next
// snapshot.
func TestTheLogIsKeptForAMemberThatReceivesASnapshot(t *testing.T) {
	const entries, snapshot, cutTo = 1000, 300, 900
	never := func(string) (uint64, time.Time) { return 0, time.Time{} }
	tests := map[string]struct {
		logEnd    logEndsFunc
		then      func(t *testing.T, l retainingLog)
		wantFirst uint64
	}{
		"no transfer":         {never, func(_ *testing.T, l retainingLog) { l.transfers.suspend() }, cutTo + 1},
		"it has the snapshot": {never, func(*testing.T, retainingLog) {}, snapshot},
		"it has some more": {func(string) (uint64, time.Time) { return 500, time.Now().Add(time.Second) },
			func(*testing.T, retainingLog) {}, 500},
		"it has nearly all entries": {func(string) (uint64, time.Time) { return entries - 1, time.Now().Add(time.Second) },
			func(*testing.T, retainingLog) {}, cutTo + 1},
		"the report is about the old log": {func(string) (uint64, time.Time) { return entries - 1, time.Now().Add(-time.Hour) },
			func(*testing.T, retainingLog) {}, snapshot},
		"a second transfer fails": {never, func(t *testing.T, l retainingLog) { l.transfers.answered(begun(t, l, 800), false) }, snapshot},
		"it reads a later one":    {never, func(t *testing.T, l retainingLog) { l.transfers.sending(begun(t, l, 800)) }, 800},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			l, store := newRetainingLog(t, entries, test.logEnd)
			installed(t, l, snapshot)
			test.then(t, l)
			if err := l.DeleteRange(1, cutTo); err != nil {
				t.Fatal(err)
			}
			if first, _ := store.FirstIndex(); first != test.wantFirst {
				t.Fatalf("the log begins at %d, want %d", first, test.wantFirst)
			}
		})
	}
}

func TestTheLogIsKeptOnlyWhileAMemberMakesProgress(t *testing.T) {
	const snapshot = 300
	for name, test := range map[string]struct {
		reads    bool   // the snapshot
		receives uint64 // entries per minute; the log grows by 10
		kept     bool
	}{
		"it reads the snapshot":     {reads: true, kept: true},
		"it reduces its lag":        {receives: 11, kept: true},
		"it is stuck":               {},
		"it is slower than the log": {receives: 9},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var end uint64
				l, _ := newRetainingLog(t, 1000, func(string) (uint64, time.Time) { return end, time.Now() })
				transfer := begun(t, l, snapshot)
				if !test.reads {
					l.transfers.answered(transfer, true)
				}
				l.transfers.truncatableTo(900)
				released := false
				for minute := range uint64(30) {
					time.Sleep(time.Minute)
					grow(t, l, 10)
					if test.reads {
						l.transfers.sending(transfer)
					} else {
						end = snapshot + minute*test.receives
					}
					released = l.transfers.review() || released
				}
				if kept := l.transfers.truncatableTo(900) < 900; kept != test.kept || released == kept {
					t.Fatalf("kept: %v, released: %v; want kept: %v", kept, released, test.kept)
				}
			})
		})
	}
}

func TestTheLogIsKeptOnlyWhileATransferRuns(t *testing.T) {
	const snapshot, entries = 300, 1000
	for name, test := range map[string]struct {
		logEnd                      uint64
		isRemoved, isSilent, isKept bool
	}{
		"it is behind":     {logEnd: 500, isKept: true},
		"it has caught up": {logEnd: entries},
		"it was removed":   {logEnd: 500, isRemoved: true},
		"it has stopped":   {logEnd: 500, isSilent: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reported time.Time
				l, _ := newRetainingLog(t, entries, func(string) (uint64, time.Time) { return test.logEnd, reported })
				l.transfers.isMember = func(string) bool { return !test.isRemoved }
				installed(t, l, snapshot)
				for second := range 12 {
					if time.Sleep(time.Second); second == 0 || !test.isSilent {
						reported = time.Now()
					}
					l.transfers.review()
				}
				grow(t, l, 100)
				if isKept := l.transfers.truncatableTo(entries+50) < entries+50; isKept != test.isKept {
					t.Fatalf("kept: %v, want %v", isKept, test.isKept)
				}
			})
		})
	}
}

type closedReader struct {
	io.Reader
	isClosed bool
}

func (r *closedReader) Close() error { r.isClosed = true; return nil }

// An open snapshot keeps erased data on the disk.
func TestASnapshotIsReleasedWhenItIsSentOrItsReceiverIsRemoved(t *testing.T) {
	l, _ := newRetainingLog(t, 1, nil)
	source := &closedReader{Reader: strings.NewReader("data")}
	sent := sentSnapshot{source, l.transfers, begun(t, l, 1)}
	if _, err := io.ReadAll(sent); err != nil || !source.isClosed {
		t.Fatalf("after the last byte: got %v, closed: %v", err, source.isClosed)
	}
	l.transfers.isMember = func(string) bool { return false }
	if _, err := io.ReadAll(sent); !errors.Is(err, errMemberRemoved) {
		t.Fatalf("after a removal: got %v", err)
	}
}

// Without the entries after it, a snapshot would only be followed by the next one.
func TestNoSnapshotIsSentWithoutItsLog(t *testing.T) {
	l, _ := newRetainingLog(t, 10, nil)
	sent := sentSnapshot{strings.NewReader("data"), l.transfers, begun(t, l, 5)}
	resume := l.transfers.suspend()
	if _, err := io.ReadAll(sent); !errors.Is(err, errTransferEnded) {
		t.Fatalf("after the end of the transfer: got %v", err)
	}
	if _, err := l.transfers.begin("x", 5); !errors.Is(err, errTransferEnded) {
		t.Fatalf("during the suspension: got %v", err)
	}
	resume()
	if err := l.DeleteRange(1, 6); err != nil {
		t.Fatal(err)
	}
	if _, err := l.transfers.begin("x", 5); !errors.Is(err, errTransferEnded) {
		t.Fatalf("without entry 6: got %v", err)
	}
	begun(t, l, 6)
}

// A former leader can have a long log that no other member has.
func TestTheOldLogOfAMemberDoesNotEndItsTransfer(t *testing.T) {
	l, _ := newRetainingLog(t, 10, func(string) (uint64, time.Time) { return 20, time.Now().Add(time.Second) })
	transfer := begun(t, l, 5)
	if got := l.transfers.truncatableTo(8); got != 4 || !l.transfers.sending(transfer) {
		t.Fatalf("the log is truncated up to %d, or the transfer has ended", got)
	}
}

// Raft needs its term for the next member that receives the snapshot.
func TestTheLogKeepsTheEntryOfTheNewestSnapshot(t *testing.T) {
	const snapshot = 900
	never := func(string) (uint64, time.Time) { return 0, time.Time{} }
	l, store := newRetainingLog(t, 1000, never)
	sink, err := l.snapshots.Create(raft.SnapshotVersionMax, snapshot, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if err := l.DeleteRange(1, snapshot); err != nil {
		t.Fatal(err)
	}
	if first, _ := store.FirstIndex(); first != snapshot {
		t.Fatalf("the log begins at %d, want %d", first, snapshot)
	}
}

// A follower that has received a snapshot needs the term when the leader repeats the next entries.
func TestTheLogReturnsTheTermOfTheNewestSnapshot(t *testing.T) {
	const snapshot = 56
	never := func(string) (uint64, time.Time) { return 0, time.Time{} }
	l, _ := newRetainingLog(t, 60, never)
	if err := l.sizedLog.DeleteRange(1, snapshot); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := l.GetLog(snapshot, &got); !errors.Is(err, raft.ErrLogNotFound) {
		t.Fatalf("without a snapshot: got %+v, %v", got, err)
	}
	sink, err := l.snapshots.Create(raft.SnapshotVersionMax, snapshot, 3, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if err := l.GetLog(snapshot, &got); err != nil || got.Index != snapshot || got.Term != 3 {
		t.Fatalf("at the snapshot: got %+v, %v, want term 3", got, err)
	}
	for _, index := range []uint64{snapshot - 1, 61} {
		if err := l.GetLog(index, &got); !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("entry %d: got %+v, %v", index, got, err)
		}
	}
}

// Raft must be able to remove entries that another leader replaces, and the whole log when a
// snapshot replaces it.
func TestATransferDoesNotPreventOtherRemovals(t *testing.T) {
	never := func(string) (uint64, time.Time) { return 0, time.Time{} }
	for name, cut := range map[string][2]uint64{"suffix": {800, 1000}, "all": {1, 1000}} {
		l, store := newRetainingLog(t, 1000, never)
		installed(t, l, 300)
		if err := l.DeleteRange(cut[0], cut[1]); err != nil {
			t.Fatal(err)
		}
		var got raft.Log
		if err := store.GetLog(900, &got); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("%s: entry 900 still exists: %v", name, err)
		}
	}
}

// slowSink is a snapshot sink that needs some time for each write.
type slowSink struct {
	raft.SnapshotSink
	slow time.Duration
}

func (s slowSink) Write(p []byte) (int, error) { time.Sleep(s.slow); return len(p), nil }
func (slowSink) Close() error                  { return nil }

func TestTheReceptionOfASnapshotWithoutProgressIsAborted(t *testing.T) {
	tests := map[string]struct {
		pause, write time.Duration
		want         bool
	}{
		"steady":            {pause: snapshotIdleTimeout / 2},
		"slow disk":         {pause: time.Second, write: 3 * snapshotIdleTimeout},
		"silent in between": {pause: snapshotIdleTimeout + time.Second, want: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				aborted := false
				k := &watchedSink{SnapshotSink: slowSink{slow: test.write},
					idle: time.AfterFunc(snapshotIdleTimeout, func() { aborted = true })}
				for range 4 {
					time.Sleep(test.pause)
					synctest.Wait()
					if _, err := k.Write([]byte("part")); err != nil {
						t.Fatal(err)
					}
				}
				if err := k.Close(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * snapshotIdleTimeout) // the timer must not run any more
				synctest.Wait()
				if aborted != test.want {
					t.Fatalf("aborted: %v, want %v", aborted, test.want)
				}
			})
		})
	}
}

// Raft allows hours for a large snapshot.
func TestTheTransferToAReceiverWithoutProgressFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		c := &progressConn{Conn: here}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := c.Write([]byte("part")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("got %v, want a deadline", err)
		}
		if took := time.Since(began); took != snapshotIdleTimeout {
			t.Fatalf("failed after %v, want %v", took, snapshotIdleTimeout)
		}
	})
}

func TestTheTransferToASlowReceiverContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		c := &progressConn{Conn: here}
		if err := c.SetDeadline(time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		const parts = 20
		read := make(chan error, 1)
		go func() {
			for range parts {
				time.Sleep(snapshotIdleTimeout - time.Second)
				if _, err := io.ReadFull(there, make([]byte, 4)); err != nil {
					read <- err
					return
				}
			}
			read <- nil
		}()
		for i := range parts {
			if _, err := c.Write([]byte("part")); err != nil {
				t.Fatal(fmt.Errorf("part %d: %w", i, err))
			}
		}
		if err := <-read; err != nil {
			t.Fatal(err)
		}
		c.Close()
		there.Close()
	})
}

func TestTheLogIsKeptForTheSnapshotOfAnotherNode(t *testing.T) {
	const snapshot, cutTo = 300, 900
	copying := SnapshotProgress{Index: snapshot, ReceivedBytes: 1}
	for name, tt := range map[string]struct {
		then   func(*snapshotTransfers)
		wantTo uint64
	}{
		"it receives it":       {func(*snapshotTransfers) {}, snapshot - 1},
		"it has installed it":  {func(s *snapshotTransfers) { s.observe("x", SnapshotProgress{}, snapshot) }, snapshot - 1},
		"the copy has failed":  {func(s *snapshotTransfers) { s.observe("x", SnapshotProgress{}, 5) }, cutTo},
		"it receives a later":  {func(s *snapshotTransfers) { s.observe("x", SnapshotProgress{Index: 800}, 5) }, 799},
		"the space is needed":  {func(s *snapshotTransfers) { s.suspend()(); s.observe("x", copying, 5) }, cutTo},
		"it makes no progress": {func(s *snapshotTransfers) { time.Sleep(time.Hour); s.observe("x", copying, 5) }, cutTo},
		"it is slow, but reads": {func(s *snapshotTransfers) {
			for i := range int64(60) {
				time.Sleep(time.Minute)
				s.observe("x", SnapshotProgress{Index: snapshot, ReceivedBytes: i}, 5)
				s.review()
			}
		}, snapshot - 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := newRetainingLog(t, 1000, func(string) (uint64, time.Time) { return 5, time.Now() })
			l.transfers.observe("x", copying, 5)
			tt.then(l.transfers)
			if got := l.transfers.truncatableTo(cutTo); got != tt.wantTo {
				t.Errorf("%s: the log is truncated up to %d, want %d", name, got, tt.wantTo)
			}
		})
	}
}

func TestTheFirstEntryToKeep(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*trailingLog)
		want   uint64
	}{
		"all members are current":    {func(*trailingLog) {}, 991},
		"one is behind":              {func(l *trailingLog) { l.memberEnds[0] = 850 }, 841},
		"beyond the budget":          {func(l *trailingLog) { l.memberEnds[0] = 500 }, 801},
		"within the extended budget": {func(l *trailingLog) { l.memberEnds[0], l.canExtend = 500, true }, 491},
		"beyond the extended budget": {func(l *trailingLog) { l.memberEnds[0], l.canExtend = 300, true }, 801},
		"it needs a snapshot anyway": {func(l *trailingLog) { l.memberEnds[0] = 50 }, 991},
		"it has not reported":        {func(l *trailingLog) { l.memberEnds[0], l.lastAtStart = 0, 950 }, 801},
		"a fixed number":             {func(l *trailingLog) { l.memberEnds[0], l.isFixed = 850, true }, 991},
		"the margin is large":        {func(l *trailingLog) { l.margin = 500 }, 901},
		"the log is dropped":         {func(l *trailingLog) { l.memberEnds[0], l.droppedTo = 850, 950 }, 951},
	} {
		log := trailingLog{first: 100, last: 1000, memberEnds: []uint64{1000, 1000}, margin: 10,
			beyondHalf: 900, beyondBudget: 800, beyondExtended: 400}
		tt.change(&log)
		if got := log.firstToKeep(); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
