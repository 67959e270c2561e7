package cli

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"
)

// shortReads returns a few bytes at a time, and calls before first.
type shortReads struct {
	*strings.Reader
	random *rand.Rand
	before func()
}

func (r shortReads) Read(p []byte) (int, error) {
	r.before()
	return r.Reader.Read(p[:1+r.random.IntN(20)])
}

func TestBatchesOfAPipeAreWholeAndPrompt(t *testing.T) {
	pieces := []string{"\n", "\r\n", "\r", "text", "ü", "🙂", "\xff", "\xe2\x96"}
	for seed := range uint64(2000) {
		random, text := rand.New(rand.NewPCG(seed, 0)), ""
		for range random.IntN(40) {
			text += pieces[random.IntN(len(pieces)-int(seed%2)*2)]
		}
		var sent []byte
		in := strings.NewReader(text)
		b := batches{bytesMax: 4 + random.IntN(30), lines: random.IntN(4) > 0,
			live: &liveSplitter{isText: true, showsBars: random.IntN(2) > 0}}
		b.in = shortReads{in, random, func() {
			held := text[len(sent) : len(text)-in.Len()]
			if strings.Contains(held, "\n") || !b.lines && len(held) >= utf8.UTFMax ||
				b.live.showsBars && strings.Contains(strings.TrimSuffix(held, "\r"), "\r") {
				t.Fatalf("seed %d: %q waits for more data", seed, held)
			}
		}}
		for batch, err := range b.all() {
			sent = append(sent, batch...)
			isLine := bytes.HasSuffix(batch, []byte("\n")) || len(sent) == len(text)
			lastLine, _, _ := strings.Cut(text[bytes.LastIndexByte(sent, '\n')+1:], "\n")
			switch {
			case err != nil:
				t.Fatal(err)
			case utf8.ValidString(text) && !utf8.Valid(batch):
				t.Fatalf("seed %d: %q splits a character", seed, batch)
			case b.lines && !isLine && !(b.live.showsBars && strings.Contains(lastLine, "\r")):
				t.Fatalf("seed %d: %q splits a line", seed, batch)
			case len(batch) > b.bytesMax && (!b.lines || bytes.Count(batch, []byte("\n")) > 1):
				t.Fatalf("seed %d: %q is longer than %d", seed, batch, b.bytesMax)
			}
		}
		if string(sent) != text {
			t.Fatalf("seed %d: got %q, want %q", seed, sent, text)
		}
	}
}
