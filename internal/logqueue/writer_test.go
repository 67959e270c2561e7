package logqueue

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// output is a file whose faults a test sets.
type output struct {
	mu      sync.Mutex // guards the rest
	text    strings.Builder
	resumed chan struct{} // each write waits for it, unless it is nil
	delay   time.Duration
	room    int // bytes until the disk is full; 0 for any number, -1 for none
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	resumed, delay := o.resumed, o.delay
	o.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	time.Sleep(delay)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.room == 0 {
		return o.text.Write(b)
	}
	n, _ := o.text.Write(b[:max(o.room, 0)])
	o.room = -1
	return n, syscall.ENOSPC
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func newWriter(o *output) *Writer {
	w := New(o)
	w.DescribeGaps(func(lines uint64) []byte { return fmt.Appendf(nil, "gap of %d\n", lines) })
	return w
}

// lines returns lines of 1 KiB with the numbers from first to last.
func lines(first, last int) string {
	var b strings.Builder
	for i := first; i <= last; i++ {
		fmt.Fprintf(&b, "%01023d\n", i)
	}
	return b.String()
}

func writeLines(w *Writer, first, last int) {
	for line := range strings.Lines(lines(first, last)) {
		fmt.Fprint(w, line)
	}
}

func TestAWorkingOutputHasEachLineWhenWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &output{delay: time.Millisecond}
		w := newWriter(o)
		for i := range 10 {
			writeLines(w, i, i)
			if o.String() != lines(0, i) || w.Problem() != nil {
				t.Fatalf("line %d is missing; problem %v", i, w.Problem())
			}
		}
	})
}

func TestAStalledOutputLosesTheOldestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &output{resumed: make(chan struct{})}
		w, began := newWriter(o), time.Now()
		writeLines(w, 0, 2000)
		if waited := time.Since(began); waited > waitMax {
			t.Errorf("the lines have waited for %s", waited)
		}
		w.Flush() // returns although the output does not
		time.Sleep(stallTime)
		if err := w.Problem(); !errors.Is(err, ErrStalled) || w.Dropped() != 976 {
			t.Errorf("got %v and %d dropped lines", err, w.Dropped())
		}
		close(o.resumed)
		time.Sleep(slowTime)
		if o.String() != lines(0, 0)+"gap of 976\n"+lines(977, 2000) || w.Problem() != nil {
			t.Errorf("got %d bytes and %v", len(o.String()), w.Problem())
		}
	})
}

func TestASlowOutputDelaysLittleAndGetsTheLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &output{delay: 20 * time.Millisecond}
		w := newWriter(o)
		var waited time.Duration
		for i := range 200 { // The queue is empty before each of these lines.
			began := time.Now()
			writeLines(w, i, i)
			waited += time.Since(began)
			time.Sleep(25 * time.Millisecond)
		}
		if most := waitMax + 6*time.Second/waitShare; waited > most {
			t.Errorf("the lines have waited for %s, want at most %s", waited, most)
		}
		writeLines(w, 200, 2000)
		if err := w.Problem(); !errors.Is(err, ErrSlow) {
			t.Errorf("got %v", err)
		}
		w.Flush()
		if !strings.HasSuffix(o.String(), lines(1990, 2000)) {
			t.Error("the last lines are missing")
		}
	})
}

func TestTheGapIsReportedWhenAFullDiskHasRoomAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &output{room: 2}
		w := newWriter(o)
		fmt.Fprintln(w, "first")
		fmt.Fprintln(w, "second")
		time.Sleep(time.Minute)
		if err := w.Problem(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v", err)
		}
		o.mu.Lock()
		o.room = 0
		o.mu.Unlock()
		time.Sleep(2 * retryPause)
		if got := o.String(); got != "fi\ngap of 2\n" || w.Problem() != nil {
			t.Errorf("got %q and %v", got, w.Problem())
		}
	})
}
