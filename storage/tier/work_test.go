package tier

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestWorkThatKeepsFailingIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := conditions.New(conditions.Config{})
		r := &replica{cfg: Config{Log: slog.New(slog.DiscardHandler), Conditions: list}}
		var result lastError
		var hasEnded atomic.Bool
		ctx, stepDown := context.WithCancel(t.Context())
		go func() {
			r.repeatWork(ctx, "old data was not archived", func(context.Context) (time.Duration, error) { return time.Second, result.get() })
			hasEnded.Store(true)
		}()
		fail := func() { result.set(errors.New("access denied")) }
		c := conditionstest.Cycle(t, conditions.WorkFailing, list.Current, fail, func() { result.set(nil) })
		if !strings.HasSuffix(c.Message, "(old data was not archived): access denied") {
			t.Fatalf("got %q", c.Message)
		}
		conditionstest.Cycle(t, conditions.WorkFailing, list.Current, fail, func() {
			stepDown()
			if synctest.Wait(); !hasEnded.Load() || len(list.Current()) > 0 {
				t.Fatal("the condition stands on a node that no longer leads")
			}
		})
	})
}
