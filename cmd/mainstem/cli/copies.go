package cli

import (
	"cmp"
	"io"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/migrate"
)

const (
	// concurrentCopies lets short streams share entries of the log, each of which waits for the disks of a quorum.
	concurrentCopies = 32
	// pipedBytes is the size of the parts in which the reader hands the messages of a stream to its copy.
	pipedBytes = 256 << 10
)

// copies works on several streams of a file or a backup at once, while one goroutine reads it. A failure cancels no other work,
// because an interrupted copy would have to be deleted.
type copies struct {
	group errgroup.Group
	err   atomic.Pointer[error] // the first one
}

func newCopies() *copies {
	c := &copies{}
	c.group.SetLimit(concurrentCopies)
	return c
}

// start begins work as soon as there is room for it, unless earlier work has failed.
func (c *copies) start(work func() error) error {
	if err := c.failure(); err != nil {
		return err
	}
	c.group.Go(func() error {
		err := work()
		if err != nil {
			c.err.CompareAndSwap(nil, &err)
		}
		return err
	})
	return nil
}

// startWithMessages is start for work that reads the messages of s. It returns at once for a short stream, which fits into the
// buffer. It waits for the work on a long one, because many large appends at a time would starve each other under a rate limit.
func (c *copies) startWithMessages(s original, work func(original) error) error {
	messages, p := s.Messages, &messagePipe{parts: make(chan [][]byte, 1), unused: make(chan struct{})}
	s.Messages = p.receive
	err := c.start(func() error {
		defer close(p.unused)
		if err := work(s); err != nil {
			return err
		}
		for range p.parts { //nolint:revive // The reader must get past the messages that the work has not needed.
		}
		return nil
	})
	if err != nil {
		return err
	}
	isLong, err := p.send(messages)
	if isLong {
		<-p.unused
	}
	return err
}

// wait returns the first error of the work, or else that of the reader.
func (c *copies) wait(ofReader error) error { return cmp.Or(c.group.Wait(), ofReader) }

func (c *copies) failure() error {
	if err := c.err.Load(); err != nil {
		return *err
	}
	return nil
}

// messagePipe hands the messages of a stream to another goroutine.
type messagePipe struct {
	parts  chan [][]byte
	unused chan struct{} // closed when the receiver has ended, which happens early only after an error
	// The sender sets these before it closes parts.
	end migrate.End
	err error
}

func (p *messagePipe) send(messages migrate.Messages) (isLong bool, err error) {
	defer close(p.parts)
	const sliceBytes = 24
	var part [][]byte
	size := 0
	flush := func() error {
		select {
		case p.parts <- part:
			part, size = nil, 0
			return nil
		case <-p.unused:
			return io.ErrClosedPipe
		}
	}
	p.end, p.err = messages(func(message []byte) error {
		part, size = append(part, slices.Clone(message)), size+len(message)+sliceBytes
		if size < pipedBytes {
			return nil
		}
		isLong = true
		return flush()
	})
	if p.err == nil {
		p.err = flush()
	}
	return isLong, p.err
}

// receive implements migrate.Messages.
func (p *messagePipe) receive(add func([]byte) error) (migrate.End, error) {
	for part := range p.parts {
		for _, message := range part {
			if err := add(message); err != nil {
				return migrate.End{}, err
			}
		}
	}
	return p.end, p.err
}
