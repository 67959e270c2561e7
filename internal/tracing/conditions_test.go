package tracing

import (
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestACollectorThatRefusesSpansIsACondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := conditions.New(conditions.Config{})
		e, err := Open(Config{Endpoint: "http://collector.test", SampleRatio: 1, Log: slog.New(slog.DiscardHandler), Conditions: list})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		c := &collector{header: http.Header{"Content-Type": {contentType}}}
		e.client.http.Transport = c
		respond := func(status int) func() { return func() { c.status = status; sendSpan(e) } }
		conditionstest.Cycle(t, conditions.TracesFailing, list.Current, respond(http.StatusUnauthorized), func() {
			if respond(http.StatusOK)(); len(list.Current()) > 0 {
				t.Fatal("the condition stands after an accepted batch")
			}
		})
	})
}
