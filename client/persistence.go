package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"mainstem/internal/backoff"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// persistentPauses also sets how often a persistent read looks for a missing stream.
var persistentPauses = backoff.Policy{Min: 50 * time.Millisecond, Max: time.Second}

// persist prepares the next request of a persistent read after an error. It returns the error that ends the read, if any.
func (r *reader) persist(ctx context.Context, err error) error {
	_, offsetErr := stream.ParseOffset(r.offset)
	if responseIn(err).Reason == "INVALID_OFFSET" && offsetErr == nil {
		var end string
		if end, err = r.survivingEnd(ctx); err == nil {
			r.restart(end)
		}
	}
	switch {
	case err == nil:
	case errors.Is(err, ErrNotFound):
		r.hasContact = true
		// An offset stays until a node refuses it, so a mistaken 404 repeats no message.
		if r.offset == Now || strings.Contains(r.offset, ":") {
			r.restart(Start)
		}
	case errors.Is(err, ErrGone) && responseIn(err).Reason != "COMPACTED":
		r.restart(Start) // All that the stream still has is new to this read. A compacted stream would repeat its rows.
	case !r.canPass(err):
		return err
	}
	r.failures++
	ctx, cancel := r.client.requests.bind(ctx)
	defer cancel(nil)
	pause := persistentPauses.After(r.failures)
	_ = tasks.Sleep(ctx, pause+rand.N(pause))
	return context.Cause(ctx)
}

// canPass reports whether the same request can succeed later.
func (r *reader) canPass(err error) bool {
	if failed, ok := errors.AsType[*tokenError](err); ok {
		return failed.isTemporary
	}
	if errors.Is(err, ErrTokenExpired) {
		return r.client.tokens != nil // A source with a cache can return its old token for a while.
	}
	// A proxy can reach another service while it has no node. Before the first contact, a wrong URL is more probable.
	status := responseIn(err).Status
	isForeign := errors.Is(err, errNoOffset) || status == http.StatusNotFound || status == http.StatusMethodNotAllowed
	return errors.Is(err, ErrUnavailable) || r.hasContact && isForeign
}

func (r *reader) restart(offset string) {
	r.offset, r.cursor, r.waits, r.start = offset, "", false, nil
}

// survivingEnd returns the end of the data that has survived a restore. Appends since then have higher offsets than
// the lost ones.
func (r *reader) survivingEnd(ctx context.Context) (string, error) {
	for before := Now; ; {
		appends, err := r.client.PageAppends(ctx, r.name, before, 1000)
		if len(appends) == 0 {
			return Start, err
		}
		for _, a := range slices.Backward(appends) {
			if a.Next < r.offset {
				return a.Next, nil
			}
		}
		before = appends[0].Start
	}
}
