package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/stream"
)

const requestsMax = 8 // at the same time

// State is the state of a run.
type State string

// The values of State. The last four are the outcomes of a run whose lease stream no server has deleted yet.
const (
	Starting State = "starting" // Its request has not created or released its stream yet.
	Running  State = "running"
	Paused   State = "paused"  // It waits after an error of its model.
	Waiting  State = "waiting" // It needs a server.
	Deleted  State = "deleted" // Its stream is gone.
	Unknown  State = "unknown" // The client may not read its stream.
	Finished State = "finished"
	Stopped  State = "stopped"
	Failed   State = "failed"
	Lost     State = "lost"
)

// Run is a run that has a lease stream.
type Run struct {
	Folder    string    `json:"folder"`
	Chat      string    `json:"chat"`
	AnswerID  string    `json:"answer_id"`
	Stream    string    `json:"stream"`
	State     State     `json:"state"`
	Attempt   int       `json:"attempt"` // the last one that has begun; 0 before the first
	CreatedAt time.Time `json:"created_at"`

	// Refusal is the cause of the state Unknown.
	Refusal error `json:"-"`
	leases  []lease
}

// List returns the runs of some folders and of their subfolders, the oldest first.
func List(ctx context.Context, c *client.Client, folders ...string) ([]*Run, error) {
	all, err := find(ctx, c, folders)
	if err != nil {
		return nil, err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(requestsMax)
	for _, r := range all {
		g.Go(func() error { return r.readState(ctx, c) })
	}
	err = g.Wait()
	slices.SortFunc(all, func(a, b *Run) int { return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.Stream, b.Stream)) })
	return all, err
}

// find returns each run once, without its state.
func find(ctx context.Context, c *client.Client, folders []string) ([]*Run, error) {
	groups, err := listLeases(ctx, c, folders...)
	if err != nil {
		return nil, err
	}
	if len(groups) == 0 && len(folders) == 1 { // A listing omits what the client may not read.
		if _, err := c.Head(ctx, folders[0]+"key.1"); errors.Is(err, client.ErrPermission) {
			return nil, fmt.Errorf("the list of runs needs the scope read for %s**: %w", folders[0], err)
		}
	}
	found := make([]*Run, len(groups))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(requestsMax)
	for i, stem := range slices.Sorted(maps.Keys(groups)) {
		g.Go(func() (err error) {
			found[i], err = readRun(ctx, c, groups[stem])
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	runs := map[[2]string]*Run{}
	for _, r := range found {
		if r == nil {
			continue
		}
		id := [2]string{r.Folder, r.Stream}
		if same := runs[id]; same != nil {
			r.leases = append(r.leases, same.leases...)
		}
		runs[id] = r
	}
	return slices.Collect(maps.Values(runs)), nil
}

// newRun returns nil if no stream can have the name of the run.
func newRun(chat, answerID string, leases []lease) *Run {
	name, err := stream.ParseName(chat + "/answers/" + url.PathEscape(answerID))
	if err != nil || chat == "" || answerID == "" {
		return nil
	}
	canonical, _ := stream.ParseNamePrefix(chat) // It is a part of a valid name.
	return &Run{Folder: leases[0].folder, Chat: cmp.Or(canonical, chat), AnswerID: answerID, Stream: string(name), leases: leases}
}

func (r *Run) readState(ctx context.Context, c *client.Client) error {
	l := newest(r.leases)
	info, err := describe(ctx, c, r.Stream)
	r.Attempt, r.CreatedAt = l.attempt, timeOf(cmp.Or(info.CreatedAt, l.CreatedAt))
	isMissing := isAbsent(err)
	switch {
	case errors.Is(err, client.ErrPermission):
		r.State, r.Refusal = Unknown, fmt.Errorf("the state of a run needs the scope read for its chat: %w", err)
	case err != nil && !isMissing:
		return err
	case info.Closed:
		r.State = outcomeOf(info)
	case isMissing && !l.canBeStarting():
		r.State = Deleted
	case l.Closed:
		r.State = Waiting
	case isMissing || l.attempt == 0:
		r.State = Starting
	case isPaused(l):
		r.State = Paused
	default:
		r.State = Running
	}
	return nil
}

// isAbsent also covers a name that the server reserves, so that one forged lease stream cannot fail the list.
func isAbsent(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone}, e.Status)
}

func isPaused(l lease) bool { return l.Labels.Get("paused") != "" }

// describe is Head with the time of the creation, which only a listing has.
func describe(ctx context.Context, c *client.Client, name string) (client.Info, error) {
	for info, err := range c.List(ctx, name, 1) {
		if err == nil && info.Name == name {
			return info, nil
		}
		break // Head has the reason.
	}
	return c.Head(ctx, name)
}

// outcomeOf needs no events, because each writer of a run with attempts states its outcome.
func outcomeOf(closed client.Info) State {
	switch outcome := State(closed.Labels.Get("outcome")); {
	case outcome == Finished, outcome == Stopped, outcome == Failed:
		return outcome
	case closed.CloseReason == client.ClosedByLease:
		return Lost
	}
	return Stopped
}

func timeOf(text string) time.Time {
	t, _ := time.Parse(time.RFC3339, text) // Each listing has this form.
	return t
}
