package closers

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// Stack holds the functions that close the opened parts of a program. The zero value is an empty
// Stack. Only Closing is safe for concurrent use.
type Stack struct {
	Progress Progress // receives the name of each part; may be nil
	// Tolerates reports whether Close omits the error of a part. nil: it omits none.
	Tolerates func(error) bool

	parts   []part
	closing atomic.Pointer[part] // for which Close waits
}

// Progress receives the name of each part that has been opened.
type Progress interface{ Opened(part string) }

type part struct {
	name  string // for the error of close
	close func() error
	inner Whole // nil for a part without parts
}

// Whole is a part that consists of parts.
type Whole interface {
	Close() error
	// Closing names the part for which Close waits. It returns "" if there is none.
	Closing() string
}

// HangError means that a close has not ended in time. The close continues in the background.
type HangError struct {
	Part  string // see Stack.Closing
	Cause error  // of the context
}

func (e *HangError) Error() string { return fmt.Sprintf("the close waits for %q: %v", e.Part, e.Cause) }
func (e *HangError) Unwrap() error { return e.Cause }

// Push adds an opened part.
func (s *Stack) Push(name string, close func() error) { s.push(part{name: name, close: close}) }

// PushWhole adds an opened part whose own parts appear in Closing.
func (s *Stack) PushWhole(name string, w Whole) { s.push(part{name, w.Close, w}) }

func (s *Stack) push(p part) {
	s.parts = append(s.parts, p)
	if s.Progress != nil {
		s.Progress.Opened(p.name)
	}
}

// Close closes all parts, the newest first, and removes them from the Stack. It returns all errors.
func (s *Stack) Close() error {
	defer s.closing.Store(nil)
	var errs []error
	for len(s.parts) > 0 {
		last := s.parts[len(s.parts)-1]
		s.parts = s.parts[:len(s.parts)-1]
		s.closing.Store(&last)
		if err := last.close(); err != nil && (s.Tolerates == nil || !s.Tolerates(err)) {
			errs = append(errs, fmt.Errorf("close %s: %w", last.name, err))
		}
	}
	return errors.Join(errs...)
}

// CloseUntil is Close, but returns a *HangError when ctx ends. The caller must not use the Stack again after this error.
func (s *Stack) CloseUntil(ctx context.Context) error {
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return &HangError{Part: s.Closing(), Cause: context.Cause(ctx)}
	}
}

// Closing names the part for which Close waits, for example "storage: raft log". It returns "" if there is none.
func (s *Stack) Closing() string {
	p := s.closing.Load()
	if p == nil {
		return ""
	}
	if p.inner != nil {
		if inner := p.inner.Closing(); inner != "" {
			return p.name + ": " + inner
		}
	}
	return p.name
}
