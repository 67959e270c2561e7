package public

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"mainstem/client"
)

func TestAWriterStoresTextAndSingleAppendsInOrder(t *testing.T) {
	var got []string
	firstEpochs := map[string]int{}
	c := transportFunc(func(r *http.Request) (int, error) {
		body, _ := io.ReadAll(r.Body)
		if len(body) > 0 {
			h := r.Header.Get
			epoch, _ := strconv.Atoi(h("Producer-Epoch"))
			if _, ok := firstEpochs[h("Producer-Id")]; !ok {
				firstEpochs[h("Producer-Id")] = epoch
			}
			epoch -= firstEpochs[h("Producer-Id")]
			got = append(got, fmt.Sprintf("%s %d/%s %s%s", h("Content-Type"), epoch, h("Producer-Seq"), h("If-Match"), body))
		}
		switch string(body) {
		case "refused":
			return http.StatusPreconditionFailed, nil
		case "lost":
			if len(got) > 3 { // The repetition is refused, but the first attempt may be stored.
				return http.StatusTooManyRequests, nil
			}
			return 0, io.ErrUnexpectedEOF
		}
		return http.StatusCreated, nil
	}).client(t, client.Config{RetryTimeout: -1})
	retries := 0
	w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{Create: client.CreateOptions{ContentType: "text/plain"},
		Lease: client.NoLease, Will: "died", Retry: func(error) bool { retries++; return retries == 1 }})
	if err != nil {
		t.Fatal(err)
	}
	if w.Write(1) == nil {
		t.Fatal("a text stream has accepted a number")
	}
	if err := errors.Join(w.Write(""), w.Write([]byte("\xff\n"))); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Append([]byte("refused"), client.AppendOptions{IfMatch: "7"}); !errors.Is(err, client.ErrConflict) {
		t.Fatalf("got %v, want a conflict", err)
	}
	if _, err := w.Append([]byte("lost"), client.AppendOptions{}); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Fatalf("got %v, want an unknown outcome", err)
	}
	if err := w.Fail(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Append([]byte("late"), client.AppendOptions{}); !errors.Is(err, client.ErrClosed) {
		t.Fatalf("got %v, want the end of the writer", err)
	}
	want := []string{"text/plain 0/0 \xff\n", `text/plain 0/0 "7"refused`, "text/plain 1/0 lost", "text/plain 1/0 lost", "text/plain 0/1 died"}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}
