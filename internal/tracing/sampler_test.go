package tracing

import (
	"context"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

func TestClientsCannotChangeTheShareOfTraces(t *testing.T) {
	parent := func(remote bool, flags trace.TraceFlags) context.Context {
		return trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{
			// an ID that a ratio of IDs always samples
			TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{1}, TraceFlags: flags, Remote: remote,
		}))
	}
	const requests = 10_000
	for name, c := range map[string]struct {
		share    float64
		ctx      context.Context
		from, to int
	}{
		"no parent":                  {0.1, t.Context(), 700, 1300},
		"the client asks for traces": {0.1, parent(true, trace.FlagsSampled), 700, 1300},
		"the client wants no trace":  {1, parent(true, 0), requests, requests},
		"below a recorded span":      {0, parent(false, trace.FlagsSampled), requests, requests},
		"share 1":                    {1, parent(true, trace.FlagsSampled), requests, requests},
		"share 0":                    {0, parent(true, trace.FlagsSampled), 0, 0},
	} {
		sampler, sampled := newSampler(c.share), 0
		for range requests {
			if sampler.ShouldSample(sdktrace.SamplingParameters{ParentContext: c.ctx,
				TraceID: trace.TraceID{15: 1}}).Decision == sdktrace.RecordAndSample {
				sampled++
			}
		}
		if sampled < c.from || sampled > c.to {
			t.Errorf("%s: got %d of %d, want %d to %d", name, sampled, requests, c.from, c.to)
		}
	}
}
