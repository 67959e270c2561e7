package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
)

// namedConflictsMax limits the streams that one error names.
const namedConflictsMax = 10

// original is a stream of an export file or a backup.
type original struct {
	migrate.Stream
	expiredAt string // "" unless the stream has expired, and gets no copy
	onCopy    func() // can be nil
}

// originals visits the streams of a file or a backup in order. The messages of one can be read only during its visit.
type originals func(visit func(original) error) error

// presence is what the check has found under the name of a copy.
type presence uint8

const (
	unchecked presence = iota
	absent
	present
	complete // It was compared, and lacks nothing.
)

// copier copies originals to a server.
type copier struct {
	client     *client.Client
	onConflict conflictPolicy
	guard      *replayGuard
	note       func(string, ...any)
	warnings   io.Writer

	mu              sync.Mutex // guards the fields below
	found           map[string]presence
	conflicts       map[string]*migrate.ConflictError // found by the check
	copied, skipped []string
	messages        int
}

// check finds conflicts and replays before the first copy, so that a refused command changes nothing.
func (c *copier) check(ctx context.Context, each originals) error {
	c.found, c.conflicts = map[string]presence{}, map[string]*migrate.ConflictError{}
	var names []string
	var needsComparison atomic.Bool
	seen, checks := map[string]bool{}, newCopies()
	err := checks.wait(each(func(s original) error {
		switch {
		case seen[s.Name] && s.expiredAt == "" && c.onConflict == conflictFail:
			return &client.Error{Status: http.StatusConflict, Detail: s.Name + " occurs twice; --on-conflict skip " +
				"copies only the first stream, and --on-conflict replace only the last one"}
		case seen[s.Name] || s.expiredAt != "":
			return nil
		}
		names, seen[s.Name] = append(names, s.Name), true
		return checks.start(func() error {
			found, err := c.presenceOf(ctx, s.Name)
			if err != nil {
				return err
			}
			c.setPresence(s.Name, found)
			if found == present && c.onConflict != conflictReplace {
				needsComparison.Store(true)
			}
			return c.guard.survey(ctx, s.Name)
		})
	}))
	if err == nil && needsComparison.Load() {
		err = c.compare(ctx, each)
	}
	if err != nil {
		return err
	}
	if len(c.conflicts) > 0 && c.onConflict == conflictFail {
		return c.conflictsError()
	}
	isComplete := func(name string) bool { return c.found[name] == complete }
	if err := c.guard.checkComplete(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isComplete(name) })); err != nil {
		return err
	}
	return c.guard.checkAll(slices.DeleteFunc(names, func(name string) bool { return isComplete(name) || c.conflicts[name] != nil }))
}

// compare finds the existing streams that are complete, and those that are not the beginning of their original.
func (c *copier) compare(ctx context.Context, each originals) error {
	seen, comparisons := map[string]bool{}, newCopies()
	return comparisons.wait(each(func(s original) error {
		if s.expiredAt != "" || seen[s.Name] {
			return nil
		}
		seen[s.Name] = true
		if found, err := c.presenceOf(ctx, s.Name); err != nil || found != present {
			return err
		}
		return comparisons.startWithMessages(s, func(s original) error {
			isIncomplete, err := s.Compare(ctx, c.client)
			if conflict, ok := errors.AsType[*migrate.ConflictError](err); ok {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.conflicts[s.Name] = conflict
				return nil
			}
			if err == nil && !isIncomplete {
				c.setPresence(s.Name, complete)
			}
			return err
		})
	}))
}

// conflictsError names the streams that lack messages first, because --on-conflict skip would leave them so.
func (c *copier) conflictsError() error {
	var lacking, longer []string
	for _, name := range slices.Sorted(maps.Keys(c.conflicts)) {
		if conflict := c.conflicts[name]; conflict.HasAllData {
			longer = append(longer, conflict.Describe())
		} else {
			lacking = append(lacking, conflict.Describe())
		}
	}
	all := slices.Concat(lacking, longer)
	if len(all) > namedConflictsMax {
		all = append(all[:namedConflictsMax], fmt.Sprintf("%d streams conflict in all, and %d of them can lack messages", len(all), len(lacking)))
	}
	return &client.Error{Status: http.StatusConflict, Reason: "STREAM_EXISTS",
		Detail: strings.Join(all, "; ") + "; nothing was changed; " + migrate.ConflictRemedies}
}

// run returns when all copies have ended. It begins no further one after a failure.
func (c *copier) run(ctx context.Context, each originals) error {
	seen, running := map[string]bool{}, newCopies()
	return running.wait(each(func(s original) error {
		if s.expiredAt != "" {
			c.skip(s.Name, "which expired at "+s.expiredAt)
			return nil
		}
		if seen[s.Name] && c.onConflict == conflictSkip {
			c.keep(&migrate.ConflictError{Name: s.Name, State: ", because the name occurs twice"})
			return nil
		}
		if seen[s.Name] {
			if err := running.wait(nil); err != nil {
				return err
			}
			c.setPresence(s.Name, present)
		}
		seen[s.Name] = true
		switch found, err := c.presenceOf(ctx, s.Name); {
		case err != nil:
			return err
		case found == absent:
			return running.startWithMessages(s, func(s original) error { return c.create(ctx, s) })
		case found == complete:
			c.skip(s.Name, "which is already complete")
			return nil
		case c.conflicts[s.Name] != nil: // Only the check changes the map.
			c.keep(c.conflicts[s.Name])
			return nil
		case c.onConflict != conflictReplace:
			return running.startWithMessages(s, func(s original) error { return c.appendRest(ctx, s) })
		}
		if err := running.failure(); err != nil {
			return err
		}
		return c.replace(ctx, s) // One at a time, so that a kill interrupts at most one replacement.
	}))
}

// presenceOf asks the server unless the name was checked.
func (c *copier) presenceOf(ctx context.Context, name string) (presence, error) {
	c.mu.Lock()
	found := c.found[name]
	c.mu.Unlock()
	if found != unchecked {
		return found, nil
	}
	exists, err := streamExists(ctx, c.client, name)
	if exists {
		return present, err
	}
	return absent, err
}

func (c *copier) setPresence(name string, found presence) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.found != nil { // A pipe has no check.
		c.found[name] = found
	}
}

func (c *copier) create(ctx context.Context, s original) error {
	if err := c.guard.BeforeCopy(ctx, s.Name); err != nil {
		return err
	}
	return c.copy(ctx, s, func(s migrate.Stream) (string, bool, error) {
		tail, err := s.Create(ctx, c.client)
		return tail, true, err
	})
}

// appendRest completes an existing stream. It can be a copy that a killed command has left, so conflictSkip completes it too.
func (c *copier) appendRest(ctx context.Context, s original) error {
	err := c.copy(ctx, s, func(s migrate.Stream) (string, bool, error) {
		return s.Complete(ctx, c.client, sync.OnceValue(func() error { return c.guard.BeforeCopy(ctx, s.Name) }))
	})
	if conflict, ok := errors.AsType[*migrate.ConflictError](err); ok && c.onConflict == conflictSkip && c.conflicts == nil {
		c.keep(conflict) // A pipe has no check. After a check, a new conflict means that a client has interfered.
		return nil
	}
	return err
}

func (c *copier) replace(ctx context.Context, s original) error {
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

// keep skips a stream with other data. If it can lack messages, the warning ignores --quiet.
func (c *copier) keep(conflict *migrate.ConflictError) {
	reason := "which already exists" + conflict.State
	if conflict.HasAllData {
		c.skip(conflict.Name, reason)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped = append(c.skipped, conflict.Name)
	fmt.Fprintf(textWriter{c.warnings}, "warning: skipped %s, %s; it can lack messages of the original\n", displayName(conflict.Name), reason)
}
