package subs

import (
	"cmp"

	"mainstem/stream"
)

const (
	// streamsPerCommand is the maximum number of streams that one of the leader's commands processes.
	streamsPerCommand = 256
	// StreamsPerStep is that number for a Continue and for due deadlines. Their streams are rarely in any cache, and appends wait
	// while the command loads them.
	StreamsPerStep = 64
)

func (d *decision) stepSize() int {
	if d.view.FeatureLevel() < stream.ShortStepsFeatureLevel {
		return streamsPerCommand
	}
	return StreamsPerStep
}

// create implements §6.2. If the subscription has a pattern, Continue commands link the existing
// streams later. An append to a stream that is not linked yet links it as they would have done before the
// append, so the result is the same as if all streams had been linked at once.
func (d *decision) create(c Create) (Outcome, *Rejection) {
	if s := d.view.SubscriptionByID(c.ID); s != nil {
		if !s.hasConfig(c.Config) {
			return Outcome{}, &Rejection{Code: SubscriptionAlreadyExists}
		}
		return Outcome{Number: s.Number, More: s.Linking}, nil
	}
	if d.view.SubscriptionCount() >= SubscriptionsMax {
		return Outcome{}, invalid("the cluster has 100000 subscriptions, the maximum; delete one first")
	}
	if rej := d.checkQuota(c); rej != nil {
		return Outcome{}, rej
	}
	s := &Subscription{
		ID:        c.ID,
		Number:    d.view.LastAllocated() + 1,
		Config:    c.Config,
		Hash:      c.Config.Hash(),
		BaseURL:   c.BaseURL,
		CreatedAt: d.now,
		Owner:     c.Owner,
		Linking:   c.Config.Pattern != "",
		FromStart: c.Config.Pattern != "" && c.FromStart,

		RequiresSubscribe: c.RequiresSubscribe,
	}
	d.beginQueue(s)
	d.beginNameIndex(s, false)
	if !d.view.HasRoom(s.UsedBytes() + LinkBytes(c.Config.Streams...)) {
		return Outcome{}, &Rejection{Code: StoreFull}
	}
	s.Config.Streams = nil
	d.change.Allocated = s.Number
	d.change.Subscriptions = append(d.change.Subscriptions, s)
	for _, name := range c.Config.Streams {
		d.addLink(s, name, true, c.FromStart)
	}
	if s.Config.Kind == PullWake && d.isConverted() {
		d.unlinkPatterns(s.Config.WakeStream)
	}
	return Outcome{Number: s.Number, Created: true, More: s.Linking}, nil
}

// delete marks a subscription as deleted. Its ID can be used again at once, and its wake is fenced.
// Continue commands remove its links later.
func (d *decision) delete(c Delete) Outcome {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{} // §6.3: deleting a subscription that does not exist succeeds
	}
	s.endWake()
	s.Deleted, s.Linking, s.Pending, s.PendingSince, s.Trigger = true, false, 0, 0, ""
	return Outcome{Number: s.Number, More: true}
}

// addStreams implements the adding of streams (§6.4).
func (d *decision) addStreams(c AddStreams) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	for _, name := range c.Streams {
		if s.Config.Kind == PullWake && name == s.Config.WakeStream {
			return Outcome{}, ownWakeStreamError()
		}
	}
	added := uint64(0)
	for _, name := range c.Streams {
		if _, had := d.view.Link(s.Number, name); had {
			continue
		}
		if d.isFull(name, c.Quota) {
			return Outcome{}, tooManySubscriptions(string(name))
		}
		added += LinkBytes(name)
	}
	if added > 0 && !d.view.HasRoom(added) {
		return Outcome{}, &Rejection{Code: StoreFull}
	}
	for _, name := range c.Streams {
		l, had := d.link(s.Number, name)
		switch {
		case !had:
			d.addLink(s, name, true, false)
		case !l.Explicit:
			l.Explicit = true
			d.setLink(s, name, l)
		}
	}
	return Outcome{Number: s.Number}, nil
}

// removeStream implements the removal of a stream (§6.4). The link remains if the pattern matches
// the stream.
func (d *decision) removeStream(c RemoveStream) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	l, had := d.link(s.Number, c.Stream)
	if !had || !l.Explicit {
		return Outcome{Number: s.Number}, nil
	}
	state := d.view.Stream(c.Stream)
	if s.Config.Patterns().Matcher().Match(c.Stream) && !d.isHiddenFromPatterns(c.Stream) && state != nil && state.Exists(d.now) {
		l.Explicit = false
		d.setLink(s, c.Stream, l)
	} else {
		d.unlink(s, c.Stream)
	}
	return Outcome{Number: s.Number}, nil
}

// setWebhook changes the URL of a webhook. A wake that waits for a retry ends, so that the next one goes
// to the new URL at once. A receiver that has a wake can finish it.
func (d *decision) setWebhook(c SetWebhook) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	switch {
	case rej != nil:
		return Outcome{}, rej
	case s.Config.Kind != Webhook:
		return Outcome{}, invalid("the subscription is of type " + s.Config.Kind.String() + ", so it has no webhook")
	case s.Config.URL == c.URL:
		return Outcome{Number: s.Number}, nil
	}
	s.FirstURL, s.Config.URL = cmp.Or(s.FirstURL, s.Config.URL), c.URL
	if s.Phase == Retrying {
		s.endWake()
	}
	s.resetFailures()
	return Outcome{Number: s.Number}, nil
}

// continueSubscription processes the next streams of a subscription.
func (d *decision) continueSubscription(c Continue) Outcome {
	s := d.view.SubscriptionByNumber(c.Number)
	switch {
	case s == nil:
		return Outcome{}
	case s.Deleted:
		return d.removeLinks(s)
	case s.hasSteps():
		s = d.edit(c.Number)
		d.step(s)
	case s.Names.IsFilling && s.Group.Held+s.Group.Busy > 0 && s.Group.Due != 0 && s.Group.Due <= d.now:
		d.runDeadlines(d.edit(c.Number)) // The leader proposes no RunDeadlines while the index is being filled.
	case s.Names.IsFilling:
		d.fillNameIndex(d.edit(c.Number))
	}
	return Outcome{Number: c.Number, More: s.hasSteps()}
}

func (d *decision) step(s *Subscription) {
	switch {
	case s.Linking:
		d.linkExisting(s)
	case s.Changing != nil:
		d.unlinkFormerMatches(s)
	default:
		d.walkLinks(s)
	}
	if !s.hasSteps() {
		s.Visited = 0
	} else if d.view.FeatureLevel() >= stream.ShortStepsFeatureLevel {
		s.Visited += StreamsPerStep
	}
}

// removeLinks removes the next links of a deleted subscription, and then its workers.
func (d *decision) removeLinks(s *Subscription) Outcome {
	names := d.view.LinkedStreams(s.Number, "", d.stepSize())
	for _, name := range names {
		d.change.Links = append(d.change.Links, LinkChange{Number: s.Number, Name: name, Removed: true})
	}
	if len(names) == d.stepSize() || s.Group.Version != 0 && (len(names) > 0 || d.removeWorkers(s)) {
		return Outcome{Number: s.Number, More: true}
	}
	d.change.Removed = append(d.change.Removed, s.Number)
	return Outcome{Number: s.Number}
}
