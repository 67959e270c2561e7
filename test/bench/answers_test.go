package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
)

// This file writes and reads the answers of a model, for the tests of a node with little memory.

const tokenInterval = 50 * time.Millisecond

// answer is the output of a model.
type answer struct {
	Name    string
	FirstMs float64 // from the start of the run to the first token
	Tokens  []string
}

// due returns when the model produces a token.
func (a answer) due(start time.Time, token int) time.Time {
	return start.Add(time.Duration(a.FirstMs*float64(time.Millisecond)) + time.Duration(token)*tokenInterval)
}

// newVocabulary returns a function that draws a word. Some words are much more frequent than others, as in a language.
func newVocabulary(random *rand.Rand) func() string {
	words := make([]string, 4096)
	for i := range words {
		for range 2 + random.IntN(7) {
			words[i] += string('a' + rune(random.IntN(26)))
		}
	}
	rank := rand.NewZipf(random, 1.1, 8, uint64(len(words)-1))
	return func() string { return words[rank.Uint64()] }
}

// newAnswers returns the same answers in each run.
func newAnswers(count, tokens int) []answer {
	random := rand.New(rand.NewPCG(1, 2))
	word := newVocabulary(random)
	answers := make([]answer, count)
	for i := range answers {
		answers[i] = answer{Name: fmt.Sprint("answers/", i), FirstMs: random.Float64() * float64(tokenInterval.Milliseconds())}
	}
	for range tokens {
		for i := range answers {
			token := fmt.Sprintf(`{"type":"text-delta","id":"t1","delta":" %s"}`, word())
			answers[i].Tokens = append(answers[i].Tokens, token)
		}
	}
	return answers
}

func writeAnswer(ctx context.Context, w *streamWriter, a answer, start time.Time) error {
	for i, token := range a.Tokens {
		time.Sleep(time.Until(a.due(start, i)))
		if err := cmp.Or(ctx.Err(), w.append(token)); err != nil {
			return fmt.Errorf("token %d of %s: %w", i, a.Name, err)
		}
	}
	return w.close()
}

// answerTTL is in seconds.
const answerTTL = "86400"

// streamWriter writes an answer with the TTL, the lease and the producer that the client libraries use.
type streamWriter struct {
	client         *harness.Client
	name, producer string
	seq            int
}

func createStream(n *harness.Node, name string) (*streamWriter, error) {
	w := &streamWriter{client: n.Client(), name: name, producer: fmt.Sprint("writer of ", name)}
	return w, succeeded(w.client.Create(name, harness.Headers("Content-Type", "application/json", "Stream-TTL", answerTTL, "Stream-Lease", "60"), ""))
}

func (w *streamWriter) append(token string) error { return w.post("[" + token + "]") }

func (w *streamWriter) close() error { return w.post("", "Stream-Closed", "true") }

func (w *streamWriter) post(body string, headers ...string) error {
	headers = append(headers, "Content-Type", "application/json", "Producer-Id", w.producer, "Producer-Epoch", "0", "Producer-Seq", fmt.Sprint(w.seq))
	w.seq++
	return succeeded(w.client.Append(w.name, harness.Headers(headers...), body))
}

func succeeded(a harness.Answer, err error) error {
	if err == nil && a.Status >= http.StatusMultipleChoices {
		return fmt.Errorf("got %s", a)
	}
	return err
}

// answerReader checks the tokens of one answer.
type answerReader struct {
	answer
	arrivals []time.Time
	received *atomic.Int64 // by all readers
}

// follow reads until the answer is closed. Mainstem ends each response after some time.
func (r *answerReader) follow(ctx context.Context, client *harness.Client) error {
	for position := (harness.Control{Next: "-1"}); !position.Closed; {
		tail, err := client.Tail(ctx, r.Name, position.Next)
		if err != nil {
			return err
		}
		for err == nil && !position.Closed {
			var event harness.Event
			if event, err = tail.Next(); err == nil {
				err = r.handle(event, &position)
			}
		}
		tail.Close()
		if err != nil && (!errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
			return fmt.Errorf("read %s: %w", r.Name, err)
		}
	}
	return nil
}

// handle processes an event of SSE. It returns an error unless each token arrives once and in
// order before the end.
func (r *answerReader) handle(event harness.Event, position *harness.Control) (err error) {
	var tokens []json.RawMessage
	switch event.Name {
	case "data":
		err = json.Unmarshal([]byte(event.Data), &tokens)
	case "control":
		*position, err = event.Control()
	}
	for _, token := range tokens {
		if i := len(r.arrivals); i == len(r.Tokens) || string(token) != r.Tokens[i] {
			return fmt.Errorf("got the wrong token %s at position %d", token, i)
		}
		r.arrivals = append(r.arrivals, time.Now())
		r.received.Add(1)
	}
	if err == nil && position.Closed && len(r.arrivals) < len(r.Tokens) {
		return fmt.Errorf("the answer ended after %d of %d tokens", len(r.arrivals), len(r.Tokens))
	}
	return err
}

func TestReaderAcceptsOnlyEachTokenOnceAndInOrder(t *testing.T) {
	for tokens, valid := range map[string]bool{
		"1,2,3": true, "1,2": false, "1,3": false, "1,2,2,3": false, "1,3,2": false, "1,2,3,3": false,
	} {
		r := answerReader{answer: answer{Tokens: []string{"1", "2", "3"}}, received: &atomic.Int64{}}
		var position harness.Control
		err := cmp.Or(r.handle(harness.Event{Name: "data", Data: "[" + tokens + "]"}, &position),
			r.handle(harness.Event{Name: "control", Data: `{"streamClosed":true}`}, &position))
		if (err == nil) != valid || !position.Closed {
			t.Errorf("tokens %s: got %v and %+v, want valid = %v and the end", tokens, err, position, valid)
		}
	}
}
