package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const answersOfAPage = 10

// pagesRow compares pages that follow their answers with one request each with a connection for each answer. The targets
// are at most 1.5 times the CPU time of the server, and a p50 that is at most 20 ms longer.
func pagesRow() row {
	const cpuRatio, longerP50 = "CPU time", "longer p50"
	return row{
		name: "20 tabs with 10 paced answers each, against 200 SSE connections", servers: []string{oneNode}, ownBaseline: true,
		config: bench.Config{Streams: 20 * answersOfAPage, Warmup: requestsWarmup, Duration: *pacedDuration},
		values: []value{figure(cpuRatio, "times"), figure(longerP50, "ms"), latency("delivery", 50)},
		run: func(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
			s.storedBytes = func() float64 { return 0 } // It would cause work during the second run.
			separate, err := runPaced(t, s, c, withRequests)
			if err != nil {
				return nil, err
			}
			r, err := runPaced(t, s, c, withPages)
			if err != nil {
				return nil, err
			}
			r.Rates = map[string]float64{
				cpuRatio:  r.Rates[serverCPU] / separate.Rates[serverCPU],
				longerP50: r.Latencies["delivery"].P50 - separate.Latencies["delivery"].P50,
			}
			return r, nil
		},
	}
}

func withPages(t *testing.T, s running, answers []answer) (writing, error) {
	for i := range answers {
		answers[i].Name = "pages/" + answers[i].Name
	}
	w, err := withRequests(t, s, answers)
	w.hasPages = true
	return w, err
}

// followPage reads answers through /v1/reads until they are closed.
func followPage(ctx context.Context, client *harness.Client, readers []*answerReader) error {
	positions := make([]harness.Control, len(readers))
	for i := range positions {
		positions[i].Next = "-1"
	}
	for {
		var parts []map[string]string
		var open []int // for each part, the index of its reader
		for i, r := range readers {
			if positions[i].Closed {
				continue
			}
			a, err := client.Get(harness.StreamPath(r.Name)+"?offset=now&ticket=new", nil)
			if err != nil {
				return err
			}
			parts = append(parts, map[string]string{"stream": r.Name, "offset": positions[i].Next, "ticket": a.Header.Get("Stream-Ticket")})
			open = append(open, i)
		}
		if len(parts) == 0 {
			return nil
		}
		body, _ := json.Marshal(parts)
		events, err := client.Events(ctx, http.MethodPost, "/v1/reads", bytes.NewReader(body))
		if err != nil {
			return err
		}
		err = dispatch(events, func(part int, event harness.Event) error {
			return readers[open[part]].handle(event, &positions[open[part]])
		})
		events.Close()
		if !errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
	}
}

// dispatch passes each event to its part, until an error or io.EOF.
func dispatch(events *harness.Tail, handle func(part int, event harness.Event) error) error {
	var current, ended struct{ Part, Status int }
	for {
		event, err := events.Next()
		switch {
		case err != nil:
		case event.Name == "part":
			err = json.Unmarshal([]byte(event.Data), &current)
		case event.Name != "end":
			err = handle(current.Part, event)
		case json.Unmarshal([]byte(event.Data), &ended) != nil || ended.Status != http.StatusOK:
			err = fmt.Errorf("a part was refused: %s", event.Data)
		}
		if err != nil {
			return err
		}
	}
}
