package cluster

import (
	"context"
	"testing"
	"time"
)

func TestAFailedHandoverIsRetriedSooner(t *testing.T) {
	var b handoverBackoff
	now, failure := time.Now(), context.DeadlineExceeded
	for i, step := range []struct {
		err  error
		want time.Duration
	}{{failure, 7500 * time.Millisecond}, {failure, 15 * time.Second}, {nil, 2 * time.Minute}} {
		b.record(now, step.err)
		now = now.Add(step.want)
		if b.isOver(now.Add(-1)) || !b.isOver(now) {
			t.Fatalf("attempt %d: got %+v, want a backoff of %v", i, b, step.want)
		}
	}
}
