package subscriptions

import (
	"mainstem/httpapi/request"
	"mainstem/stream/subs"
)

// awaitedStepsMax is the number of steps for which a rewind or a creation from the start waits.
const awaitedStepsMax = shownStreamsMax/subs.StreamsPerStep + 1

// progressBody describes the steps that follow a command.
type progressBody struct {
	Task    string `json:"task"`
	Streams uint64 `json:"streams"` // visited so far
}

// continueSteps proposes up to limit of the steps that follow a command. The leader proposes the others, and all of them for a
// client that follows the progress itself.
func (a *API) continueSteps(c *request.Context, out subs.Outcome, limit int) (err error) {
	if c.Request().URL.Query().Get("async") == "true" {
		return nil
	}
	for step := out; step.More && limit > 0 && err == nil; limit-- {
		step, err = a.submitInBulk(c, subs.Continue{Number: out.Number})
	}
	return err
}

// progressOf returns nil unless a creation, a change of the patterns or a move of many cursors is incomplete.
func progressOf(s *subs.Subscription) *progressBody {
	switch {
	case s.Linking || s.Changing != nil:
		return &progressBody{"link", s.Visited}
	case s.Queue.State != subs.Rewinding:
		return nil
	case s.Queue.Skips:
		return &progressBody{"skip", s.Visited}
	}
	return &progressBody{"rewind", s.Visited}
}
