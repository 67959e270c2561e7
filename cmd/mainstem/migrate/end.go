package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"

	"mainstem/client"
	"mainstem/stream"
)

// End is the state of a stream after its last message.
type End struct {
	Closed bool   `json:"closed"`
	Reason string `json:"close_reason,omitempty"` // Mainstem only; see client.Info.CloseReason
	Cause  string `json:"close_cause,omitempty"`  // Mainstem only; see client.Info.CloseCause
	Will   bool   `json:"close_will,omitempty"`   // Mainstem only; see client.Info.CloseWill
	// Labels is the change of the labels if the stream was closed while it was read. A writer often sets its state
	// with the close. Mainstem only.
	Labels client.Labels `json:"close_labels,omitempty"`
}

// EndOf returns the End of a stream on a server. info describes it before the read, and closed is the result of the read.
func EndOf(ctx context.Context, source *client.Client, info client.Info, closed bool) (End, error) {
	now := info
	if closed && !info.Closed {
		var err error
		now, err = source.Head(ctx, info.Name)
		if hasStatus(err, http.StatusNotFound, http.StatusGone) {
			return End{}, nil // The reason is unknown, and an open copy does not look complete.
		} else if err != nil {
			return End{}, err
		}
	}
	return End{Closed: closed, Reason: now.CloseReason, Cause: now.CloseCause, Will: now.CloseWill,
		Labels: labelChange(info.Labels, now.Labels)}, nil
}

// EndOfState returns the End of a stream in a backup.
func EndOfState(s *stream.State) End {
	reason := s.ReasonForReaders()
	return End{Closed: s.Closed, Reason: reason.String(), Cause: reason.Cause(), Will: reason.EndsWithWill()}
}

// close closes a copy. tail is its expected end, or "" for any.
func (e End) close(ctx context.Context, target *client.Client, name, tail string, losses *Losses) error {
	options := client.AppendOptions{Close: true, Labels: e.Labels, IfMatch: tail}
	if e.Reason != client.ClosedByLease { // Each close has the other reason.
		_, err := target.Append(ctx, name, nil, options)
		return err
	}
	// An older source has no cause, and the target would take a missing one for a failure.
	options.CloseReason, options.CloseCause, options.CloseWill = e.Reason, cmp.Or(e.Cause, stream.ClosedByLease.Cause()), e.Will
	if _, err := target.Append(ctx, name, nil, options); err != nil {
		return err
	}
	copied, err := target.Head(ctx, name) // Other servers of the protocol ignore the reason.
	if err == nil {
		e.reportLosses(copied, losses)
	}
	return err
}

// reportLosses reports what the close of a copy lacks.
func (e End) reportLosses(copied client.Info, losses *Losses) {
	switch {
	case e.isHiddenBy(copied):
		losses.Report(lostReason, copied.Name)
	case copied.Closed && e.Will && !copied.CloseWill:
		losses.Report(lostWill, copied.Name)
	}
}

// isHiddenBy reports whether a closed copy looks complete, although the writer of the original has failed.
func (e End) isHiddenBy(copied client.Info) bool {
	return copied.Closed && e.Reason == client.ClosedByLease && copied.CloseReason != e.Reason
}

// check returns an error if a target cannot store the End of an export.
func (e End) check() error {
	if e.Reason != "" && e.Reason != client.ClosedByRequest && e.Reason != client.ClosedByLease {
		return fmt.Errorf("the close_reason is %q; this version of Mainstem knows %s and %s", e.Reason,
			client.ClosedByRequest, client.ClosedByLease)
	}
	if e.Cause != "" && (e.Reason != client.ClosedByLease || stream.ReasonWithCause(e.Cause) == stream.NoCloseReason) {
		return fmt.Errorf("the close_cause is %q; this version of Mainstem knows failure, expiry and unknown, with the close_reason %s",
			e.Cause, client.ClosedByLease)
	}
	if e.Will && stream.ReasonWithCause(e.Cause).WithWill() == stream.NoCloseReason {
		return errors.New("close_will needs the close_cause failure or expiry")
	}
	return wrap("close_labels", checkLabels(e.Labels))
}

// labelChange returns the change that turns one set of labels into another.
func labelChange(from, to client.Labels) client.Labels {
	if from == to {
		return ""
	}
	change := to.Map()
	for key := range from.Map() {
		if _, isKept := change[key]; !isKept {
			change[key] = ""
		}
	}
	return client.LabelsOf(change)
}

// withChange returns labels after a change.
func withChange(labels, change client.Labels) client.Labels {
	changed := labels.Map()
	maps.Copy(changed, change.Map())
	maps.DeleteFunc(changed, func(_, value string) bool { return value == "" })
	return client.LabelsOf(changed)
}
