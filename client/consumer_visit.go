package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cursor is the progress in one stream. During a visit, only this visit uses it.
type cursor struct {
	path   string
	offset string // All appends before it are done.
	closed bool   // The offset is the end of a closed stream.
	// next is the index of the next message, which can lie within the append after the offset. 0 before the first one.
	next     uint64
	failures int       // since the last message that has succeeded
	retryAt  time.Time // the end of the pause after a failure, or zero
}

// boundary is the offset before the message with an index.
type boundary struct {
	index  uint64
	offset string
}

// visit reads the messages of one stream, and calls the handler for each.
//
// A cursor can stand only between two appends, and a read returns only the offset at its end. For a fast handler, this
// is enough. The visit asks for the offsets within a chunk only if the handler is slow or fails, or if the visit must end.
type visit struct {
	wake      *wakeWork
	cursor    *cursor
	hasFailed bool      // The handler has failed.
	beganAt   time.Time // of the first call of the handler; a slow read must not use up the visit
}

func (c *cursor) ack() ack { return ack{c.path, c.offset, c.closed} }

// run works on the stream up to its end, or until it must yield.
func (v *visit) run(ctx context.Context) error {
	for chunk, err := range v.wake.client.Read(ctx, v.cursor.path, v.cursor.offset) {
		goesOn := false
		if err == nil {
			goesOn, err = v.handle(ctx, chunk)
		}
		// The stream was deleted, replaced or trimmed. The wake lists it again if it still has data.
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrGone) {
			return nil
		}
		if !goesOn {
			return err
		}
	}
	return nil
}

// handle calls the handler for the messages of a chunk, and reports whether the visit goes on.
func (v *visit) handle(ctx context.Context, chunk Chunk) (bool, error) {
	c, w := v.cursor, v.wake
	messages, first, err := indexedMessages(chunk)
	if err != nil {
		return false, err
	}
	end := boundary{first + uint64(len(messages)), chunk.Next}
	// A fork or a restore can put the appends of several incarnations into one chunk.
	isMixed := incarnationOf(c.offset) != incarnationOf(end.offset)
	prefix := c.path + ":" + incarnationOf(end.offset) + ":"
	var ahead []boundary
	reached, movedAt := first, time.Now()
	for index := max(first, c.next); index < end.index; {
		now := time.Now()
		mustYield := w.mustYield(v.beganAt, now)
		isDue := index > reached && (mustYield || v.hasFailed || now.Sub(movedAt) > ackInterval)
		if (isMixed || isDue) && !passes(ahead, index) {
			if ahead, err = v.boundaries(ctx, index, end); err != nil {
				return false, err
			}
		}
		for ; len(ahead) > 0 && ahead[0].index <= index; ahead = ahead[1:] {
			reached, movedAt = ahead[0].index, now
			v.move(ahead[0].offset, false)
		}
		if v.hasFailed || mustYield && reached == index || !w.renewed(ctx) {
			return false, nil
		}
		if isMixed {
			prefix = c.path + ":" + incarnationOf(ahead[0].offset) + ":"
		}
		info := MessageInfo{c.path, index, prefix + strconv.FormatUint(index, 10), chunk.UpToDate && index == end.index-1}
		if v.call(ctx, messages[index-first], info) {
			index++
			c.next, c.failures = index, 0
		}
	}
	v.move(end.offset, chunk.Closed)
	return true, nil
}

func (v *visit) call(ctx context.Context, message []byte, info MessageInfo) bool {
	if v.beganAt.IsZero() {
		v.beganAt = time.Now()
	}
	ctx = context.WithValue(ctx, attemptKey{}, v.cursor.failures+1)
	if err := v.wake.handle(ctx, message, info); err != nil {
		v.hasFailed = true
		v.wake.report(err, new(info))
	}
	return !v.hasFailed
}

func (v *visit) move(offset string, closed bool) {
	v.cursor.offset, v.cursor.closed = offset, closed
	v.wake.acknowledge(v.cursor)
}

// boundaries returns the boundaries from the start of the append with this message to at least its end.
func (v *visit) boundaries(ctx context.Context, index uint64, end boundary) ([]boundary, error) {
	var found []boundary
	for from := index; from < end.index && !passes(found, index); from += describedMax {
		limit, before := min(end.index-from, describedMax), end.offset
		if from+limit < end.index {
			before = "index:" + strconv.FormatUint(from+limit, 10)
		}
		var appends []struct {
			Index, Messages    uint64
			Offset, NextOffset string
		}
		c := v.wake.client
		target := c.base + v.cursor.path + "?view=appends&before=" + before + "&limit=" + strconv.FormatUint(limit, 10)
		if err := c.call(ctx, request{method: http.MethodGet, url: target}, nil, &appends); err != nil {
			return nil, err
		}
		for _, a := range appends {
			found = append(found, boundary{a.Index, a.Offset}, boundary{a.Index + a.Messages, a.NextOffset})
		}
	}
	// An index can select a new stream with this name. Offsets sort as text, also across incarnations.
	found = slices.DeleteFunc(found, func(b boundary) bool { return b.offset < v.cursor.offset || b.offset > end.offset })
	if !passes(found, index) {
		return nil, ErrGone
	}
	return found, nil
}

// passes reports whether the last boundary lies after a message.
func passes(list []boundary, index uint64) bool {
	return len(list) > 0 && list[len(list)-1].index > index
}

func incarnationOf(offset string) string {
	digits, _, _ := strings.Cut(offset, "_")
	return strings.TrimLeft(digits, "0")
}
