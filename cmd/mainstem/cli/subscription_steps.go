package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"mainstem/internal/tasks"
)

// subscriptionProgress describes a change of many cursors that the cluster is still applying.
type subscriptionProgress struct {
	Task    string
	Streams uint64
}

func (p subscriptionProgress) String() string {
	return fmt.Sprintf("%s in progress, %s done", cellText(p.Task), withUnit(p.Streams, "stream"))
}

// changeInSteps starts a change that visits the streams of a subscription, and waits for its end. Each request is short, so a
// large subscription causes no timeout, and a dead node is still noticed.
func (s *subscriptionCommands) changeInSteps(ctx context.Context, isIdempotent bool, method, id, action string, body any) error {
	if _, err := s.requestWith(ctx, isIdempotent, method, s.path(id)+action+"?async=true&max_streams=0", body); err != nil {
		return explainMissingSubscription(err)
	}
	interval := progressLineInterval
	if isTerminal(s.notes) {
		interval = time.Second
	}
	for attempt, shownAt := 1, time.Now(); ; attempt++ {
		p, err := s.progress(ctx, id)
		if err == nil && p != nil {
			err = tasks.Sleep(ctx, retryBackoff.After(attempt))
		}
		switch {
		case err != nil:
			return fmt.Errorf("the change has begun, and continues without this command; wait for its end: %w", err)
		case p == nil:
			return nil
		case time.Since(shownAt) >= interval:
			shownAt = time.Now()
			fmt.Fprintln(s.notes, p)
		}
	}
}

// progress returns nil if no change is in progress.
func (s *subscriptionCommands) progress(ctx context.Context, id string) (*subscriptionProgress, error) {
	body, err := s.request(ctx, http.MethodGet, s.path(id)+"?max_streams=0", nil)
	if err != nil {
		return nil, explainMissingSubscription(err)
	}
	var d subscriptionDetails
	if err := json.Unmarshal(body, &d); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	return d.Progress, nil
}

// operateInSteps is operate for an action that visits the streams of a subscription.
func (s *subscriptionCommands) operateInSteps(ctx context.Context, id, action string, body any, done string) error {
	isIdempotent := action != "skip" // A later "now" would drop more.
	if err := s.changeInSteps(ctx, isIdempotent, http.MethodPost, id, "/"+action, body); err != nil {
		return err
	}
	return s.printDone(done)
}
