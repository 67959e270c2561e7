package subscriptions

import (
	"cmp"
	"fmt"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// countedCursorsMax limits the cursors that a refusal counts, because each needs the state of its stream.
const countedCursorsMax = 10_000

// droppedCursors is what a change of the patterns would remove.
type droppedCursors struct {
	first                             stream.Name
	streams, behind, messages, timers uint64
	isPartial                         bool // There can be more than the numbers say.
}

// refuseDroppedCursors returns a rejection if the subscription has a cursor that the patterns would remove. The search is
// not part of the command, whose work must be bounded. It can miss only a stream that is linked during the request.
func (a *API) refuseDroppedCursors(c *request.Context, id subs.ID, patterns subs.Patterns) error {
	sub, err := a.find(c.Ctx(), id)
	if err != nil {
		return err
	}
	dropped, err := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() (droppedCursors, error) {
		if patterns.Covers(sub.Config.Patterns()) {
			return droppedCursors{}, nil
		}
		return a.countDroppedCursors(c, sub.Number, patterns.Matcher())
	})
	if err != nil {
		return err
	}
	latest, err := a.findLocal(id)
	switch {
	case err != nil:
		return err
	case patterns.Equal(latest.Config.Patterns()): // A repeated request.
		return nil
	case sub.Linking || latest.Number != sub.Number || !latest.Config.Patterns().Equal(sub.Config.Patterns()):
		return invalidRequest("the subscription is still applying its current patterns; try again later")
	case dropped.streams > 0:
		return &subs.Rejection{Code: subs.ConfirmationRequired, Detail: dropped.String() +
			`; nothing was changed; correct the list, or send "drop_cursors":true to accept this`}
	}
	return nil
}

func (a *API) countDroppedCursors(c *request.Context, number uint64, patterns subs.Matcher) (d droppedCursors, failed error) {
	ctx := c.Ctx()
	err := a.Subscriptions.EachLinked(number, func(name stream.Name) bool {
		if !patterns.Match(name) {
			failed = a.countCursor(&d, number, name)
		}
		return failed == nil && ctx.Err() == nil && d.streams < countedCursorsMax
	})
	d.isPartial = d.isPartial || d.streams == countedCursorsMax
	return d, cmp.Or(failed, err, ctx.Err())
}

func (a *API) countCursor(d *droppedCursors, number uint64, name stream.Name) error {
	link, ok, err := a.Subscriptions.Link(number, name)
	if err != nil || !ok || link.Explicit {
		return err
	}
	d.first = cmp.Or(d.first, name)
	d.streams++
	if link.Work.Hold == subs.Waiting {
		d.timers++
	}
	if link.Resume == link.Tail {
		return nil
	}
	d.behind++
	var lag *uint64
	if d.behind <= lagsMax {
		_, lag = a.lagOf(link)
	}
	if lag == nil {
		lag, d.isPartial = new(uint64(1)), true
	}
	d.messages += *lag
	return nil
}

func (d droppedCursors) String() string {
	count := func(n uint64, noun string) string {
		if n != 1 {
			noun += "s"
		}
		if d.isPartial {
			return fmt.Sprintf("at least %d %s", n, noun)
		}
		return fmt.Sprintf("%d %s", n, noun)
	}
	return fmt.Sprintf("the new patterns leave out %s, such as %q, so the subscription would drop their cursors, %s and %s",
		count(d.streams, "stream"), d.first, count(d.messages, "unhandled message"), count(d.timers, "timer"))
}
