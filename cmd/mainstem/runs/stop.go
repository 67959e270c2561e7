package runs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"mainstem/client"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

const (
	// startWait exceeds the default lease, after which a run whose server has died is no longer starting.
	startWait  = 15 * time.Second
	startPause = 200 * time.Millisecond
)

var errStarting = errors.New("the run is still starting, so nothing was stopped; repeat the command")

// noRunError matches client.ErrNotFound.
type noRunError struct{ answer string }

func (e noRunError) Is(target error) bool { return target == client.ErrNotFound }
func (e noRunError) Error() string {
	return fmt.Sprintf("no run has the answer %q; it has ended, or this is no value from the column ANSWER of `mainstem runs`", e.answer)
}

// Stop stops the run with an answer ID, or with the name of its stream. It also accepts a run that has ended. In both cases,
// the lease streams of the run then raise no condition. They remain, so that a server stores the end of the run in its chat.
func Stop(ctx context.Context, c *client.Client, answer string, folders ...string) (*Run, error) {
	all, err := find(ctx, c, folders)
	if err != nil {
		return nil, err
	}
	name, _ := stream.ParseName(answer) // An ID need not be a valid name.
	all = slices.DeleteFunc(all, func(r *Run) bool {
		return r.AnswerID != answer && url.PathEscape(r.AnswerID) != answer && r.Stream != string(name)
	})
	if len(all) == 0 {
		return nil, noRunError{answer}
	}
	r := all[0]
	for _, other := range all[1:] {
		if other.Stream != r.Stream {
			return nil, fmt.Errorf("several chats have the answer %q; pass the stream of one run, such as %s or %s",
				answer, r.Stream, other.Stream)
		}
		r.leases = append(r.leases, other.leases...)
	}
	if err := r.closeWhenStarted(ctx, c); err != nil {
		return nil, withRights(err, "a stop needs the scopes read and append for the chat")
	}
	if err := r.release(ctx, c); err != nil {
		return nil, fmt.Errorf("the run has ended, but its lease stream can still raise an alert; repeat the command: %w",
			withRights(err, "a stop needs the scope append for "+r.Folder+"**"))
	}
	return r, r.readState(ctx, c)
}

// closeWhenStarted waits for a run whose server has created the lease stream, but has not stored the request yet.
func (r *Run) closeWhenStarted(ctx context.Context, c *client.Client) error {
	for deadline := time.Now().Add(startWait); ; {
		// The lease comes first, because a server can store the request and release the run between the two requests.
		isHeld, err := r.isHeldByRequest(ctx, c)
		if err != nil {
			return err
		}
		if err = r.close(ctx, c); !isHeld {
			return ignore(err, errStarting)
		}
		if !errors.Is(err, errStarting) || time.Now().After(deadline) {
			return err
		}
		if err := tasks.Sleep(ctx, startPause); err != nil {
			return err
		}
	}
}

// isHeldByRequest reports whether the server that got the request still holds the lease.
func (r *Run) isHeldByRequest(ctx context.Context, c *client.Client) (bool, error) {
	l := newest(r.leases)
	info, err := c.Head(ctx, l.Name)
	l.Info = info
	return err == nil && l.canBeStarting(), ignore(err, client.ErrNotFound)
}

// close closes the stream of the run, unless it has ended. It returns errStarting if the stream is missing or empty. All formats
// of a run have the same last event. A lost run needs no label `stop`, because an attempt aborts its model when its stream fails.
func (r *Run) close(ctx context.Context, c *client.Client) error {
	info, err := c.Head(ctx, r.Stream)
	switch {
	case info.Closed:
		return nil
	case isAbsent(err), info.NextIndex != nil && *info.NextIndex == 0:
		return errStarting
	case err != nil:
		return err
	}
	if info.Earliest == "" { // Otherwise a retention has removed the key.
		if err := r.checkKey(ctx, c); err != nil {
			return ignore(err, client.ErrNotFound)
		}
	}
	options := client.AppendOptions{ContentType: info.ContentType, Close: true, Labels: "outcome=stopped",
		Producer: &client.Producer{ID: rand.Text()}}
	_, err = c.Append(ctx, r.Stream, []byte(`[{"type":"abort"}]`), options)
	if lacksRoom(err) {
		_, err = c.Append(ctx, r.Stream, nil, client.AppendOptions{Close: true, Labels: options.Labels})
	}
	if lacksRoom(err) {
		_, err = c.Append(ctx, r.Stream, nil, client.AppendOptions{Close: true})
	}
	return ignore(ignore(err, client.ErrClosed), client.ErrNotFound)
}

// checkKey keeps a forged lease stream from leading an operator to the answer of another user.
func (r *Run) checkKey(ctx context.Context, c *client.Client) error {
	var first struct{ Job struct{ Key string } }
	if err := readFirst(ctx, c, r.Stream, &first); err != nil {
		return err
	}
	if slices.ContainsFunc(r.leases, func(l lease) bool { return l.key == first.Job.Key }) {
		return nil
	}
	return fmt.Errorf("%s does not belong to the lease stream %s, so nothing was stopped; check that you have passed "+
		"the folder of the application", r.Stream, newest(r.leases).Name)
}

// release lists the lease streams again, because a server can have taken the run before its close.
func (r *Run) release(ctx context.Context, c *client.Client) error {
	var stems []string
	for _, l := range r.leases {
		stems = append(stems, l.stem())
	}
	groups, err := listLeases(ctx, c, slices.Compact(stems)...)
	for _, leases := range groups {
		for _, l := range leases {
			if err == nil && l.Labels.Get(stream.TakeWithinLabel) != "" {
				_, err = c.SetLabels(ctx, l.Name, stream.TakeWithinLabel+"=")
				err = ignore(err, client.ErrNotFound)
			}
		}
	}
	return err
}

func lacksRoom(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Status == http.StatusRequestEntityTooLarge || e.Status == http.StatusInsufficientStorage)
}

func withRights(err error, rights string) error {
	if errors.Is(err, client.ErrPermission) {
		return fmt.Errorf("%s: %w", rights, err)
	}
	return err
}

func ignore(err, harmless error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}
