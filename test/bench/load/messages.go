package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"
)

// A message begins with its writer, its number, and the Unix time of its append in microseconds.
const (
	messageStart = `{"w":`
	messageHead  = messageStart + `%7d,"n":%9d,"t":%16d,"x":"`
	messageEnd   = `"}`
	idBytes      = 26 // up to the end of the number
)

// text compresses about as well as natural language.
var text = func() (text []byte) {
	random, words := rand.New(rand.NewPCG(1, 2)), make([][]byte, 4096)
	for i := range words {
		for range 2 + random.IntN(8) {
			words[i] = append(words[i], byte('a'+random.IntN(26)))
		}
	}
	for rank := rand.NewZipf(random, 1.1, 8, uint64(len(words)-1)); len(text) < 1<<20; {
		text = append(append(text, words[rank.Uint64()]...), ' ')
	}
	return text
}()

func message(writer, number int, sent time.Time) []byte {
	m := fmt.Appendf(make([]byte, 0, *size), messageHead, writer, number, sent.UnixMicro())
	if *steady {
		pool := events()
		return append(append(m, pool[rand.NewPCG(uint64(writer), uint64(number)).Uint64()%uint64(len(pool))]...), messageEnd...)
	}
	from := (writer*7919 + number**size) % (len(text) - *size)
	return append(append(m, text[from:][:*size-len(m)-len(messageEnd)]...), messageEnd...)
}

// parse decodes the message at the start of data, and reports whether all its bytes are right.
func parse(data []byte) (writer, number int, sent time.Time, ok bool) {
	if len(data) < *size {
		return 0, 0, sent, false
	}
	field := func(from, to int) int {
		n, _ := strconv.ParseUint(string(bytes.TrimSpace(data[from:to])), 10, 63) // After an error, the comparison fails.
		return int(n)
	}
	writer, number, sent = field(5, 12), field(17, idBytes), time.UnixMicro(int64(field(31, 47)))
	return writer, number, sent, bytes.HasPrefix(data, message(writer, number, sent))
}

// writer numbers its messages from 0.
type writer struct {
	sent     int
	failed   []int // The cluster may or may not have stored these messages.
	lastSent time.Time
}

// leastRetained returns how many of the writer's last messages its stream must still have.
func (w writer) leastRetained() int {
	switch {
	case *retainBytes > 0:
		return *retainBytes / *size - 1
	case *retainAge == 0:
		return w.sent
	case time.Since(w.lastSent) < *retainAge:
		return 1
	}
	return 0
}

var errOverLimit = errors.New("the stream exceeds its size limit")

// tally collects the messages that readers receive.
type tally struct {
	mu      sync.Mutex // guards the fields below
	numbers [][]int    // by writer, in the order of arrival
	damage  error
}

func newTally(writers int) *tally { return &tally{numbers: make([][]int, writers)} }

// add finds the messages in data, and calls each with the time of their append.
func (t *tally) add(data []byte, each func(sent time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := eachMessage(data, func(writer, number int, sent time.Time) {
		if writer >= len(t.numbers) {
			t.damage = fmt.Errorf("a message has the unknown writer %d", writer)
			return
		}
		t.numbers[writer] = append(t.numbers[writer], number)
		each(sent)
	})
	t.damage = cmp.Or(t.damage, err)
}

// eachMessage visits the messages in data, up to the first damaged one.
func eachMessage(data []byte, visit func(writer, number int, sent time.Time)) error {
	for {
		at := bytes.Index(data, []byte(messageStart))
		if at < 0 {
			return nil
		}
		writer, number, sent, ok := parse(data[at:])
		if !ok {
			return fmt.Errorf("damaged message %.80q", data[at:])
		}
		visit(writer, number, sent)
		data = data[at+*size:]
	}
}

// compare returns an error unless the acknowledged messages of every nth stream have arrived once and in order.
func (t *tally) compare(writers []writer, every int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.damage != nil {
		return t.damage
	}
	for i, w := range writers {
		if stream := i % *streams; stream%every != 0 {
			continue
		}
		failed := func(number int) bool { return slices.Contains(w.failed, number) }
		got, want := slices.DeleteFunc(slices.Clone(t.numbers[i]), failed), make([]int, w.sent)
		for number := range want {
			want[number] = number
		}
		want = slices.DeleteFunc(want, failed)
		want = want[max(0, len(want)-max(len(got), w.leastRetained())):]
		if !slices.Equal(got, want) {
			return fmt.Errorf("writer %d has lost, duplicated or reordered messages: read %d of %d", i, len(got), len(want))
		}
		if *retainBytes > 0 && (len(got)-1)**size > *retainBytes {
			return fmt.Errorf("writer %d has %d messages: %w", i, len(got), errOverLimit)
		}
	}
	return nil
}
