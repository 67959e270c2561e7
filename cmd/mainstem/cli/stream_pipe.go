package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"mainstem/client"
	"mainstem/internal/tasks"
)

const (
	// pipeBytesMax limits the data that waits in memory. The program that writes to the pipe waits beyond it.
	pipeBytesMax = 16 << 20
	// A signal usually reaches the whole pipeline. For lastWordsTimeout, the command still reads what the other
	// programs have written, or write as they end.
	lastWordsTimeout = 250 * time.Millisecond
	// The signal can also end the other program first. If the input ends inside a line, the command waits for
	// signalLag before it accepts that line as the last one.
	signalLag = 100 * time.Millisecond
	// deliveryTimeout is how long the command waits for the next stored append after a signal.
	deliveryTimeout = 10 * time.Second
)

var (
	errInterrupted  = errors.New("interrupted")
	errNotDelivered = errors.New("interrupted, and the server has not stored the remaining input in time")
)

// pipe reads ahead from an input that cannot be read again. The program that writes the input thus continues while a
// request waits, and the next append takes all data that has arrived meanwhile.
type pipe struct {
	hasSignal func() bool

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	blocks  [][]byte
	size    int         // of all blocks
	end     error       // follows blocks; nil while the input is open
	overdue *time.Timer // ends the requests after a signal; nil before
}

// isPipe reports whether an input is a pipe, a terminal or a socket.
func isPipe(in io.Reader) bool {
	if f, ok := in.(*os.File); ok {
		return !isRegularFile(f)
	}
	_, canSeek := in.(io.Seeker)
	return !canSeek
}

// openPipe begins to read in. The end of ctx ends the input with errInterrupted. The requests use the returned
// context, which lasts as long as they make progress. The caller must call stop.
func openPipe(ctx context.Context, in io.Reader, hasLines bool) (p *pipe, requests context.Context, stop func()) {
	p = &pipe{hasSignal: func() bool { return ctx.Err() != nil }}
	p.changed = sync.NewCond(&p.mu)
	requests, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stopWaiting := context.AfterFunc(ctx, func() {
		time.AfterFunc(lastWordsTimeout, func() { p.finish(errInterrupted) })
		p.mu.Lock()
		defer p.mu.Unlock()
		p.overdue = time.AfterFunc(deliveryTimeout, func() { cancel(errNotDelivered) })
	})
	go func() { // Nothing waits for it, because a read of the standard input cannot be cancelled.
		endsInLine, err := p.fill(in)
		if hasLines && endsInLine {
			_ = tasks.Sleep(ctx, signalLag) // Read reports the signal.
		}
		p.finish(err)
	}()
	return p, requests, func() {
		stopWaiting()
		p.finish(io.ErrClosedPipe)
		cancel(nil)
	}
}

// Read waits for data, and returns as much as is available.
func (p *pipe) Read(to []byte) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.size == 0 {
		if p.end != nil && p.hasSignal() { // The signal has also ended the other program, so the input is not complete.
			return 0, errInterrupted
		} else if p.end != nil {
			return 0, p.end
		}
		p.changed.Wait()
	}
	for len(p.blocks) > 0 && n < len(to) {
		copied := copy(to[n:], p.blocks[0])
		n += copied
		p.blocks[0] = p.blocks[0][copied:]
		if len(p.blocks[0]) == 0 {
			p.blocks[0], p.blocks = nil, p.blocks[1:]
		}
	}
	p.size -= n
	p.changed.Broadcast()
	return n, nil
}

// fill reads until the input ends. It waits for room before a read, so all data that it has read is in the buffer.
func (p *pipe) fill(in io.Reader) (endsInLine bool, err error) {
	block := make([]byte, inputBufferSize)
	for err == nil {
		var n int
		n, err = in.Read(block)
		p.mu.Lock()
		if p.end == nil && n > 0 {
			p.blocks, p.size = append(p.blocks, bytes.Clone(block[:n])), p.size+n
			endsInLine = block[n-1] != '\n'
			p.changed.Broadcast()
		}
		for err == nil && p.end == nil && p.isFull() {
			p.changed.Wait()
		}
		if p.end != nil {
			err = p.end
		}
		p.mu.Unlock()
	}
	return endsInLine, err
}

func (p *pipe) isFull() bool { return p.size >= pipeBytesMax }

// finish ends the input after the data in the buffer. Only the first call has an effect.
func (p *pipe) finish(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.end == nil {
		p.end = cause
	}
	p.changed.Broadcast()
}

// noteProgress starts deliveryTimeout again.
func (p *pipe) noteProgress() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overdue != nil {
		p.overdue.Reset(deliveryTimeout)
	}
}

// hasEnded reports whether all input has arrived.
func (p *pipe) hasEnded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end != nil
}

// outlasts reports whether to repeat a request after the retries of the client, and pauses before. An exit would end
// the other program with SIGPIPE, so the command continues as long as neither this program nor a script waits for it.
func (p *pipe) outlasts(ctx context.Context, err error) bool {
	p.mu.Lock()
	isWaitedFor := p.end != nil || p.isFull()
	p.mu.Unlock()
	status := rejectionOf(err).Status
	if isWaitedFor || status == http.StatusInsufficientStorage || status == http.StatusNotImplemented {
		return false
	}
	return tasks.Sleep(ctx, time.Second) == nil
}

// openWriter starts the writer of an upload, with the lease if there is one.
func (u *upload) openWriter(ctx context.Context) (err error) {
	options := client.WriterOptions{Existing: true, Create: client.CreateOptions{ContentType: u.contentType},
		Lease: client.NoLease}
	if u.lease > 0 {
		options.Lease = u.lease
		if err := u.createIfMissing(ctx, u.client, u.state.Stream); err != nil {
			return err
		}
	}
	if u.pipe != nil {
		options.Retry = func(err error) bool { return u.pipe.outlasts(ctx, err) }
	}
	if u.writer, err = u.client.NewWriter(ctx, u.state.Stream, options); err == nil && u.pipe != nil {
		ended := u.writer.Context() // A heartbeat notices a closed stream while no data arrives.
		context.AfterFunc(ended, func() { u.pipe.finish(context.Cause(ended)) })
	}
	return err
}

// endWriter ends the writer after the upload has ended with err.
func (u *upload) endWriter(err error) {
	// The results add nothing to err. If a request fails, the lease ends the stream.
	if u.lease > 0 && !errors.Is(err, client.ErrConflict) { // After a conflict, another writer has the stream.
		_ = u.writer.Fail()
	}
	_ = u.writer.Release()
}
