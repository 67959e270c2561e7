package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"

	"mainstem/internal/logqueue"
)

const (
	progressInterval     = 100 * time.Millisecond // between two updates of the terminal
	progressLineInterval = 5 * time.Second
)

// progress shows the number of transferred bytes, or of streams. The zero value shows nothing.
type progress struct {
	bar  *progressbar.ProgressBar
	line func(at int64)
}

// newProgress starts at the position at of total bytes. A negative total is unknown. Without a terminal, it shows nothing.
func newProgress(to io.Writer, quiet bool, total, at int64) progress {
	return newBar(to, quiet, total, at, progressbar.OptionShowBytes(true))
}

// newStreamsProgress counts the streams that a walk through a listing has seen.
func newStreamsProgress(to io.Writer, quiet bool) progress {
	return newBar(to, quiet, -1, 0, progressbar.OptionShowCount(), progressbar.OptionSetDescription("scanning streams"))
}

func newBar(to io.Writer, quiet bool, total, at int64, options ...progressbar.Option) progress {
	if quiet || !isTerminal(to) {
		return progress{}
	}
	p := progress{bar: progressbar.NewOptions64(total, append(options,
		progressbar.OptionSetWriter(to), progressbar.OptionSetPredictTime(true),
		progressbar.OptionThrottle(progressInterval), progressbar.OptionClearOnFinish(),
		// With another interval, the library starts a goroutine that has a data race with Set64.
		progressbar.OptionSetSpinnerChangeInterval(0))...)}
	p.set(at)
	return p
}

// newLineProgress prints a line every few seconds, for output that is not a terminal.
func newLineProgress(to io.Writer, verb string) progress {
	last := time.Now()
	return progress{line: func(at int64) {
		if time.Since(last) >= progressLineInterval {
			last = time.Now()
			fmt.Fprintf(to, "%s %s so far\n", formatBytes(at), verb)
		}
	}}
}

func (p progress) set(at int64) {
	if p.line != nil {
		p.line(at)
	}
	if p.bar != nil {
		_ = p.bar.Set64(at) // The terminal may be closed.
	}
}

func (p progress) end() {
	if p.bar != nil {
		_ = p.bar.Finish()
	}
}

// progressReader shows how much of a reader was read.
type progressReader struct {
	io.ReadSeeker
	progress progress
	stopped  func() error // returns an error after Ctrl-C
	at       int64
}

func (r *progressReader) Read(b []byte) (int, error) {
	if err := r.stopped(); err != nil {
		return 0, err
	}
	n, err := r.ReadSeeker.Read(b)
	r.at += int64(n)
	r.progress.set(r.at)
	return n, err
}

func (r *progressReader) Seek(offset int64, whence int) (at int64, err error) {
	r.at, err = r.ReadSeeker.Seek(offset, whence)
	return r.at, err
}

// newOutputProgress is newProgress for a command that writes data to a file, or to out if file is "". It
// shows nothing if out is a terminal or a pipe: the next program in a pipe often prints to the terminal,
// and the progress would overwrite that data.
func newOutputProgress(to io.Writer, quiet bool, file string, out io.Writer) progress {
	return newProgress(to, quiet || file == "" && !isRegularFile(out), -1, 0)
}

// isTerminal reports whether a reader or writer is a terminal.
func isTerminal(stream any) bool {
	if text, ok := stream.(textWriter); ok {
		stream = text.out
	}
	if queue, ok := stream.(*logqueue.Writer); ok {
		stream = queue.Unwrap()
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func isRegularFile(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
