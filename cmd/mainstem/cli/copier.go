package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
)

const (
	// concurrentCopies lets short streams share entries of the log, each of which waits for the disks of a quorum.
	concurrentCopies = 32
	// pipedBytes is the size of the parts in which the reader hands the messages of a stream to its copy.
	pipedBytes = 256 << 10
)

// original is a stream of an export file or a backup.
type original struct {
	migrate.Stream
	expiredAt string // "" unless the stream has expired, and gets no copy
	onCopy    func() // can be nil
}

// originals visits the streams of a file or a backup in order. The messages of one can be read only during its visit.
type originals func(visit func(original) error) error

// copier copies originals to a server.
type copier struct {
	client     *client.Client
	onConflict conflictPolicy
	guard      *replayGuard
	note       func(string, ...any)
	warnings   io.Writer

	mu              sync.Mutex // guards the fields below
	copied, skipped []string
	messages        int
	err             error // of the first copy that has failed
}

// check finds conflicts and replays before the first copy, so that a refused command changes nothing.
func (c *copier) check(ctx context.Context, each originals) error {
	seen := map[string]bool{}
	return c.guard.checkAll(ctx, func(willCopy func(name string) error) error {
		return each(func(s original) error {
			if s.expiredAt != "" {
				return nil
			}
			if seen[s.Name] && c.onConflict == conflictFail {
				return &client.Error{Status: http.StatusConflict, Detail: s.Name + " occurs twice; --on-conflict skip " +
					"keeps the first stream, and --on-conflict replace the last one"}
			}
			seen[s.Name] = true
			exists, err := streamExists(ctx, c.client, s.Name)
			changes := !exists || c.onConflict == conflictReplace
			if exists && c.onConflict == conflictFail {
				if changes, err = s.Compare(ctx, c.client); err == nil && !changes {
					err = c.guard.checkComplete(ctx, s.Name)
				}
			}
			if err != nil || !changes {
				return err
			}
			return willCopy(s.Name)
		})
	})
}

// run returns when all copies have ended. It begins no further one after a failure.
func (c *copier) run(ctx context.Context, each originals) error {
	var running sync.WaitGroup
	slots, seen := make(chan struct{}, concurrentCopies), map[string]bool{}
	err := each(func(s original) error {
		if s.expiredAt != "" {
			c.skip(s.Name, "which expired at "+s.expiredAt)
			return nil
		}
		if seen[s.Name] {
			running.Wait()
		}
		seen[s.Name] = true
		if c.onConflict != conflictFail { // A skipped stream is not read, and a kill interrupts at most one replacement.
			if exists, err := streamExists(ctx, c.client, s.Name); err != nil || exists {
				if err = cmp.Or(err, c.failure()); err != nil {
					return err
				}
				return c.copyOver(ctx, s)
			}
		}
		slots <- struct{}{}
		if err := c.failure(); err != nil {
			return err
		}
		messages, p := s.Messages, &messagePipe{parts: make(chan [][]byte, 1)}
		s.Messages = p.receive
		running.Go(func() {
			c.fail(c.copyUnlessPresent(ctx, s))
			for range p.parts { // The sender must not block.
			}
			<-slots
		})
		return p.send(messages, c.failure)
	})
	running.Wait()
	return cmp.Or(c.err, err)
}

// copyUnlessPresent creates a stream, or adds what the existing one lacks.
func (c *copier) copyUnlessPresent(ctx context.Context, s original) error {
	return c.copy(ctx, s, func(s migrate.Stream) (tail string, isChanged bool, err error) {
		permit := sync.OnceValue(func() error { return c.guard.BeforeCopy(ctx, s.Name) })
		if c.onConflict == conflictFail {
			switch exists, err := streamExists(ctx, c.client, s.Name); {
			case err != nil:
				return "", false, err
			case exists:
				return s.Complete(ctx, c.client, permit)
			}
		}
		if err := permit(); err != nil {
			return "", false, err
		}
		tail, err = s.Create(ctx, c.client)
		return tail, true, err
	})
}

// copyOver skips or replaces an existing stream.
func (c *copier) copyOver(ctx context.Context, s original) error {
	if c.onConflict == conflictSkip {
		c.skip(s.Name, "which already exists")
		return nil
	}
	if err := c.guard.BeforeCopy(ctx, s.Name); err != nil {
		return err
	}
	return c.copy(ctx, s, func(s migrate.Stream) (string, bool, error) {
		tail, err := replaceStream(ctx, c.client, s, c.guard, func(err error) { fmt.Fprintln(textWriter{c.warnings}, err) })
		return tail, true, err
	})
}

// copy calls write, and records its result.
func (c *copier) copy(ctx context.Context, s original, write func(migrate.Stream) (tail string, isChanged bool, err error)) error {
	count := 0
	s.Messages = observed(s.Messages, func([]byte) { count++ })
	tail, isChanged, err := write(s.Stream)
	switch {
	case err != nil:
		return fmt.Errorf("copy %s: %w", s.Name, err)
	case !isChanged:
		c.skip(s.Name, "which is already complete")
		return nil
	case s.onCopy != nil:
		s.onCopy()
	}
	c.mu.Lock()
	c.copied, c.messages = append(c.copied, s.Name), c.messages+count
	c.mu.Unlock()
	return c.guard.AfterCopy(ctx, s.Name, tail)
}

func (c *copier) skip(name, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped = append(c.skipped, name)
	c.note("skipped %s, %s", displayName(name), reason)
}

func (c *copier) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = cmp.Or(c.err, err)
}

func (c *copier) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// messagePipe hands the messages of a stream to another goroutine. A short stream fits into its buffer, so the sender can go on
// to the next one.
type messagePipe struct {
	parts chan [][]byte
	// The sender sets these before it closes parts.
	end migrate.End
	err error
}

// send ends early if stopped returns an error.
func (p *messagePipe) send(messages migrate.Messages, stopped func() error) error {
	defer close(p.parts)
	const sliceBytes = 24
	var part [][]byte
	size := 0
	p.end, p.err = messages(func(message []byte) error {
		part, size = append(part, slices.Clone(message)), size+len(message)+sliceBytes
		if size < pipedBytes {
			return nil
		}
		p.parts <- part
		part, size = nil, 0
		return stopped()
	})
	p.parts <- part
	return p.err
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
