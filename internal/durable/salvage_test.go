package durable

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
)

// unreadable is a file in which each read ends with an error at a question mark.
type unreadable string

func (u unreadable) ReadAt(p []byte, at int64) (int, error) {
	n, err := strings.NewReader(string(u)).ReadAt(p, at)
	if i := strings.IndexByte(string(p[:n]), '?'); i >= 0 {
		return i, syscall.EIO
	}
	return n, err
}

func TestSalvageHidesOnlyTheErrorsOfUnplacedBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		file     unreadable
		unplaced []span
		want     string
		err      error
	}{
		"dropped pages":     {"ab??cd??", []span{{2, 4}, {6, 8}}, "b\x00\x00cd\x00\x00", io.EOF},
		"cached pages":      {"abcd??gh", []span{{2, 6}}, "bcd\x00\x00gh", io.EOF},
		"a long span":       {"ab????????????", []span{{2, 14}}, "b\x00\x00\x00\x00\x00\x00\x00\x00", nil},
		"a bad sector":      {"ab??cd??", []span{{2, 4}}, "b\x00\x00cd", syscall.EIO},
		"one before a span": {"ab??cd??", []span{{3, 4}}, "b", syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			p := make([]byte, 9)
			n, err := salvager{c.file, func() []span { return c.unplaced }}.ReadAt(p, 1)
			if string(p[:n]) != c.want || !errors.Is(err, c.err) {
				t.Fatalf("got %q and %v, want %q and %v", p[:n], err, c.want, c.err)
			}
		})
	}
}
