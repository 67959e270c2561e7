// Package logqueue keeps the reader of a log from stopping the program that writes it. A pipe can be closed or full, a
// terminal can be paused, and the disk below a file can be full or hang.
package logqueue

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

const (
	// queueBytesMax limits the lines that wait. Above it, the oldest ones are dropped, because the last lines explain an exit.
	queueBytesMax = 1 << 20

	// A caller waits for its line while the output is fast, so that a crash directly afterwards does not lose the line. All
	// these waits together take at most one part in waitShare of the time, and at most waitMax at once.
	waitShare = 50
	waitMax   = 50 * time.Millisecond

	// retryPause is the time between two attempts to report a gap to an output that fails.
	retryPause = time.Second
	// stallTime is the duration of one write from which the output counts as stalled.
	stallTime = 5 * time.Second
	// slowTime is how long an output counts as too slow after the queue has overflowed.
	slowTime = 30 * time.Second

	// Flush counts polls instead of the time, so that a pause of the whole process does not end it.
	flushPollInterval = 5 * time.Millisecond
	flushIdlePollsMax = 200 // without progress
	flushPollsMax     = 800
	// flushTailBytes remain of the queue after half of the polls, so that a slow reader gets the last lines.
	flushTailBytes = 16 << 10
)

// The errors of Writer.Problem, besides those of the output.
var (
	ErrStalled = errors.New("the output accepts no data")
	ErrSlow    = errors.New("the output accepts fewer lines than are written")
)

// Writer passes lines to an output in the background, and drops those that the output does not accept. Each call of Write is
// one line. It is safe for concurrent use, and has a goroutine only while it has something to write.
type Writer struct {
	out    io.Writer
	isTorn bool // the output has accepted only a part of a line; only drain uses it

	mu          sync.Mutex // guards the rest
	lines       [][]byte
	bytes       int           // of lines
	drained     chan struct{} // closed when the running drain ends; nil if none runs
	describeGap func(lines uint64) []byte
	progress    progress
	waits       allowance
	retry       *time.Timer
}

// progress is what has become of the lines.
type progress struct {
	writes       uint64 // that have returned
	dropped      uint64
	reported     uint64 // the part of dropped that the output has been told about
	err          error  // of the last write
	writingSince time.Time
	overflowedAt time.Time
}

// allowance is the time for which callers may still wait.
type allowance struct {
	spent time.Duration
	at    time.Time
}

// New returns a Writer for out.
func New(out io.Writer) *Writer { return &Writer{out: out} }

// DescribeGaps sets the function that returns the line which stands for dropped lines. It must not call Write.
func (w *Writer) DescribeGaps(describe func(lines uint64) []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.describeGap = describe
}

// Unwrap returns the output.
func (w *Writer) Unwrap() io.Writer { return w.out }

// Write implements io.Writer. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	w.lines = append(w.lines, bytes.Clone(line))
	w.bytes += len(line)
	w.trim(queueBytesMax)
	drained, wait := w.startDrain(), w.waits.left()
	w.mu.Unlock()
	if drained == nil || wait <= 0 {
		return len(line), nil
	}
	began, timeout := time.Now(), time.NewTimer(wait)
	defer timeout.Stop()
	select {
	case <-drained:
	case <-timeout.C:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits.spent += min(time.Since(began), wait)
	return len(line), nil
}

// Flush returns when all lines are written. It gives up after a second without progress, and after four seconds in all.
func (w *Writer) Flush() {
	var writes uint64
	for polls, idle := 0, 0; polls < flushPollsMax && idle < flushIdlePollsMax; polls, idle = polls+1, idle+1 {
		w.mu.Lock()
		if polls == flushPollsMax/2 {
			w.trim(flushTailBytes)
		}
		if w.progress.writes != writes {
			writes, idle = w.progress.writes, 0
		}
		isDone := w.drained == nil
		w.mu.Unlock()
		if isDone {
			return
		}
		time.Sleep(flushPollInterval)
	}
}

// Dropped returns the number of lines that the output has not received and never will.
func (w *Writer) Dropped() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.progress.dropped
}

// Problem returns why lines do not reach the output at present, or nil.
func (w *Writer) Problem() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch p := &w.progress; {
	case !p.writingSince.IsZero() && time.Since(p.writingSince) >= stallTime:
		return ErrStalled
	case p.err != nil:
		return p.err
	case time.Since(p.overflowedAt) < slowTime:
		return ErrSlow
	}
	return nil
}

// trim drops the oldest lines above a size, but never the last one. The caller holds mu.
func (w *Writer) trim(bytesMax int) {
	for w.bytes > bytesMax && len(w.lines) > 1 {
		w.pop()
		w.progress.dropped++
		w.progress.overflowedAt = time.Now()
	}
}

func (w *Writer) pop() []byte {
	line := w.lines[0]
	w.lines[0], w.lines = nil, w.lines[1:]
	w.bytes -= len(line)
	return line
}

// startDrain returns nil if a drain already runs. The caller holds mu.
func (w *Writer) startDrain() (drained <-chan struct{}) {
	if w.drained != nil {
		return nil
	}
	w.drained = make(chan struct{})
	go w.drain()
	return w.drained
}

// drain writes until the queue is empty.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.reportGap(); len(w.lines) > 0; w.reportGap() {
		if !w.send(w.pop()) {
			w.progress.dropped++
		}
	}
	close(w.drained)
	w.drained = nil
	if w.hasGap() && w.retry == nil { // The output can return while nothing is logged.
		w.retry = time.AfterFunc(retryPause, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.retry = nil
			w.startDrain()
		})
	}
}

func (w *Writer) hasGap() bool {
	return w.describeGap != nil && w.progress.dropped > w.progress.reported
}

func (w *Writer) reportGap() {
	if dropped := w.progress.dropped; w.hasGap() && w.send(w.describeGap(dropped-w.progress.reported)) {
		w.progress.reported = dropped
	}
}

// send writes one line. The caller holds mu, which is released in between.
func (w *Writer) send(line []byte) (ok bool) {
	w.progress.writingSince = time.Now()
	w.mu.Unlock()
	if w.isTorn {
		line = append([]byte{'\n'}, line...)
	}
	n, err := w.out.Write(line)
	if n > 0 {
		w.isTorn = err != nil && line[n-1] != '\n'
	}
	w.mu.Lock()
	w.progress.writes++
	w.progress.err, w.progress.writingSince = err, time.Time{}
	return err == nil
}

func (a *allowance) left() time.Duration {
	now := time.Now()
	a.spent, a.at = max(0, a.spent-now.Sub(a.at)/waitShare), now
	return waitMax - a.spent
}
