package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// sequence has the messages that one writer sends to one stream. They are numbered in this order.
type sequence struct {
	writer, stream int
	next           uint64          // number of the next message
	acknowledged   uint64          // number of acknowledged messages
	unknown        map[uint64]bool // numbers of the messages without an acknowledgement, which the stream may have
}

// retryPause is the time that a client waits after an error.
const retryPause = 10 * time.Millisecond

// append sends the next messages of a sequence and reports whether the server has acknowledged
// them.
func (t *trial) append(c *client, b *body, s *sequence) bool {
	content := b.fill(s.writer, s.next, time.Now().UnixNano())
	headers := "Content-Type: " + t.format.contentType() + "\r\n"
	if t.writesAnswers {
		headers += producerHeaders(s, len(b.starts))
	}
	res, err := c.do("POST", t.stream(s.stream), "", headers, content)
	first := s.next
	s.next += uint64(len(b.starts))
	switch {
	case err != nil:
		t.errors.add("append: " + errorKind(err))
	case res.status != 200 && res.status != 204:
		t.errors.add(fmt.Sprintf("append: status %d", res.status))
	default:
		s.acknowledged += s.next - first
		return true
	}
	if s.unknown == nil {
		s.unknown = map[uint64]bool{}
	}
	for n := first; n < s.next; n++ {
		s.unknown[n] = true
	}
	time.Sleep(retryPause)
	return false
}

// sequences distributes the streams over the writers and returns the sequences of each writer. If
// there are fewer streams than writers, the writers share them.
func (t *trial) sequences(writers int) [][]*sequence {
	all := make([][]*sequence, writers)
	for w := range all {
		if t.Streams <= writers {
			all[w] = []*sequence{{writer: w, stream: w % t.Streams}}
			continue
		}
		for s := w; s < t.Streams; s += writers {
			all[w] = append(all[w], &sequence{writer: w, stream: s})
		}
	}
	return all
}

// verify reads all streams from their start and compares them with the sequences of the writers.
func (t *trial) verify(ctx context.Context, sequences [][]*sequence) (*Check, error) {
	if t.Blind {
		return nil, nil
	}
	byStream := make([][]*sequence, t.Streams)
	for _, own := range sequences {
		for _, s := range own {
			byStream[s.stream] = append(byStream[s.stream], s)
		}
	}
	checks := make([]Check, t.Streams)
	var done atomic.Int64
	const readers = 2
	err := t.forEach(ctx, t.Streams, readers, func(c *client, i int) error {
		s := newStreamCheck(byStream[i])
		_, err := t.readAll(c, t.stream(i), s.add)
		checks[i] = s.result()
		t.Progress("read back", float64(done.Add(1))/float64(t.Streams))
		return err
	})
	var total Check
	for _, c := range checks {
		total.add(c)
	}
	return &total, err
}

// streamCheck compares the messages of one stream with its sequences.
type streamCheck struct {
	sequences map[int]*sequence // by writer
	seen      map[int][]uint64  // bit sets of message numbers by writer
	next      map[int]uint64    // the number after the newest message, by writer
	check     Check
	found     uint64 // acknowledged messages in the stream
}

func newStreamCheck(sequences []*sequence) *streamCheck {
	c := &streamCheck{sequences: map[int]*sequence{}, seen: map[int][]uint64{}, next: map[int]uint64{}}
	for _, s := range sequences {
		c.sequences[s.writer] = s
		c.seen[s.writer] = make([]uint64, s.next/64+1)
		c.check.Expected += s.acknowledged
		c.check.Unknown += uint64(len(s.unknown))
	}
	return c
}

func (c *streamCheck) add(m message) {
	c.check.Read++
	s := c.sequences[m.writer]
	if s == nil || m.number >= s.next { // no writer has sent it
		c.check.Reordered++
		return
	}
	word, bit := &c.seen[m.writer][m.number/64], uint64(1)<<(m.number%64)
	if *word&bit != 0 {
		c.check.Duplicated++
		return
	}
	*word |= bit
	if !s.unknown[m.number] {
		c.found++
	}
	if m.number < c.next[m.writer] {
		c.check.Reordered++
		return
	}
	c.next[m.writer] = m.number + 1
}

func (c *streamCheck) result() Check {
	c.check.Lost = c.check.Expected - min(c.found, c.check.Expected)
	return c.check
}
