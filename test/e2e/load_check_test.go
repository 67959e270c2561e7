package e2e

import (
	"bytes"
	"fmt"
	"net/http"

	"mainstem/test/harness"
)

// offsetCheckInterval is the distance between the acknowledgements whose offsets checkOffsets
// checks.
const offsetCheckInterval = 97

// check reads every stream on every node, with linearizable and with local reads. Each acknowledged
// append must exist exactly once, in the order of its writer, and all nodes must return the same
// data.
func (l *load) check(nodes []*harness.Node) {
	l.T.Helper()
	reads := 0
	for _, s := range l.streams {
		var first harness.Content
		for i, n := range nodes {
			for _, h := range []http.Header{nil, harness.LocalReads()} {
				got, err := n.Client().ReadAll(s.name, "-1", h)
				if err != nil {
					l.T.Fatalf("%s %v: %v", n.ID, h, err)
				}
				reads += got.Reads
				if i == 0 && h == nil {
					first = got
					if err := s.check(got); err != nil {
						l.T.Fatalf("%s on %s: %v", s.name, n.ID, err)
					}
				}
				if got.Next != first.Next || !bytes.Equal(s.content(got), s.content(first)) {
					l.T.Fatalf("%s: %s %v returned %d bytes up to %s, but %s returned %d bytes up to %s", s.name,
						n.ID, h, len(s.content(got)), got.Next, nodes[0].ID, len(s.content(first)), first.Next)
				}
			}
			if err := s.checkOffsets(n, first); err != nil {
				l.T.Fatalf("%s on %s: %v", s.name, n.ID, err)
			}
		}
	}
	l.T.Logf("read %d streams on %d nodes with %d requests: they contain each acknowledged append once, in order",
		len(l.streams), len(nodes), reads)
}

func (s *loadStream) content(c harness.Content) []byte {
	if s.json {
		return c.JSON()
	}
	return c.Bytes()
}

// check compares the content of the stream with the acknowledged appends. Each writer stopped after
// an acknowledgement, so there can be no other messages.
func (s *loadStream) check(c harness.Content) error {
	messages, err := s.parse(c)
	if err != nil {
		return err
	}
	next := map[int]int{}
	for i := 0; i < len(messages); i++ {
		m := messages[i]
		if m.Seq != next[m.Writer] {
			return fmt.Errorf("message %d: got number %d of writer %d, want number %d", i, m.Seq, m.Writer, next[m.Writer])
		}
		if s.json {
			i++
			if i == len(messages) || messages[i] != (message{Writer: m.Writer, Seq: m.Seq, Half: 1}) || m.Half != 0 {
				return fmt.Errorf("message %d: the two messages of writer %d, number %d, are not together", i,
					m.Writer, m.Seq)
			}
		}
		next[m.Writer]++
	}
	for _, w := range s.writers {
		if next[w.number] != len(w.acks) {
			return fmt.Errorf("got %d appends of writer %d, want %d", next[w.number], w.number, len(w.acks))
		}
		delete(next, w.number)
	}
	if len(next) > 0 {
		return fmt.Errorf("got messages of writers of other streams: %v", next)
	}
	return nil
}

// checkOffsets reads from offsets in the responses to appends. The result must be the data after
// that append.
func (s *loadStream) checkOffsets(n *harness.Node, whole harness.Content) error {
	if s.json {
		return nil // a part of a JSON stream is an array of its own
	}
	all := whole.Bytes()
	for _, w := range s.writers {
		for i := w.number % offsetCheckInterval; i < len(w.acks); i += offsetCheckInterval {
			ack := w.acks[i]
			rest, err := n.Client().ReadAll(s.name, ack.Next, nil)
			if err != nil {
				return err
			}
			before, suffix := bytes.CutSuffix(all, rest.Bytes())
			if !suffix {
				return fmt.Errorf("a read from %s, the offset after append %d of writer %d, returned other data than a read "+
					"from the start", ack.Next, ack.Seq, w.number)
			}
			own := []byte(s.body(w.number, ack.Seq))
			// The response to a repeated append can contain a later offset.
			if !bytes.HasSuffix(before, own) && !(ack.Duplicate && bytes.Contains(before, own)) {
				return fmt.Errorf("offset %s in the response is not the end of append %d of writer %d", ack.Next,
					ack.Seq, w.number)
			}
		}
	}
	return nil
}
