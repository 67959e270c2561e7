package subs

import (
	"slices"
	"strings"

	"mainstem/stream"
)

// SetPatterns replaces the patterns of a subscription. Streams that still match keep their cursors. Continue first links the new
// matches, and then unlinks the streams that no longer match.
//
// Bound: one subscription.
type SetPatterns struct {
	ID        ID
	Patterns  Patterns // normalised
	FromStart bool     `json:",omitempty"` // makes the existing data of the new matches pending
	Quota     Quota    `json:",omitzero"`
}

// PatternChange is a SetPatterns that Continue has not completed.
type PatternChange struct {
	Previous     Patterns
	Since        uint64      // the first number that was allocated after the command
	UnlinkedUpTo stream.Name `json:",omitempty"`
}

// formerPatternsMax limits Subscription.FormerPatterns.
const formerPatternsMax = 16

func (d *decision) setPatterns(c SetPatterns) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	previous := s.Config.Patterns()
	switch {
	case previous.Equal(c.Patterns):
		return Outcome{Number: s.Number, More: s.hasSteps()}, nil
	case s.Config.Pattern == "":
		return Outcome{}, invalid("the subscription has only named streams; add streams to it, or create one with a pattern")
	case s.Linking || s.Changing != nil:
		return Outcome{}, invalid("the subscription is still applying its current patterns; try again later")
	case !d.view.HasRoom(uint64(max(c.Patterns.bytes()-previous.bytes(), 0))):
		return Outcome{}, &Rejection{Code: StoreFull}
	}
	for _, pattern := range c.Patterns.Include {
		if !slices.Contains(previous.Include, pattern) && d.isPatternFull(pattern, c.Quota) {
			return Outcome{}, tooManySubscriptions(pattern)
		}
	}
	former := slices.Concat([]string{previous.hash()}, s.FormerPatterns)
	s.FormerPatterns = former[:min(len(former), formerPatternsMax)]
	s.Config.SetPatterns(c.Patterns)
	s.Changing = &PatternChange{Previous: previous, Since: d.view.LastAllocated() + 1}
	s.Linking, s.FromStart = true, c.FromStart
	return Outcome{Number: s.Number, More: true}, nil
}

// HasHadPatterns reports whether these are the current patterns of the subscription, or recent ones.
func (s *Subscription) HasHadPatterns(p Patterns) bool {
	return p.Equal(s.Config.Patterns()) || slices.Contains(s.FormerPatterns, p.hash())
}

// isNewMatch reports whether a matching stream is older than the patterns, and did not match before them.
func (s *Subscription) isNewMatch(name stream.Name, state *stream.State) bool {
	if c := s.Changing; c != nil {
		return state.Incarnation < c.Since && !c.Previous.Matcher().Match(name)
	}
	return state.Incarnation < s.Number
}

// linkExisting links the subscription to the next existing streams that match its patterns.
func (d *decision) linkExisting(s *Subscription) {
	patterns := s.Config.Patterns().Matcher()
	var names []stream.Name
	for _, prefix := range patterns.Prefixes() {
		isPassed := string(s.LinkedUpTo) > prefix && !strings.HasPrefix(string(s.LinkedUpTo), prefix)
		if !isPassed && len(names) < d.stepSize() {
			names = append(names, d.view.StreamsAfter(prefix, s.LinkedUpTo, d.stepSize()-len(names))...)
		}
	}
	for _, name := range names {
		s.LinkedUpTo = name
		if patterns.Match(name) && !d.isHiddenFromPatterns(name) {
			d.linkIfMissing(s, name)
		}
	}
	if len(names) < d.stepSize() {
		s.Linking, s.LinkedUpTo, s.FromStart = false, "", false
	}
}

func (d *decision) linkIfMissing(s *Subscription, name stream.Name) {
	if _, had := d.link(s.Number, name); had {
		return
	}
	state, feed := d.view.Stream(name), d.view.Feed(name)
	switch {
	case state == nil || !state.Exists(d.now):
	case s.Changing == nil:
		d.addLink(s, name, false, s.FromStart)
	case !s.isNewMatch(name, state): // Its first append links it, or the pass of that append.
	case feed.Pass != nil: // The appends of the pass can be later than the change.
		d.linkByPattern(s, name, state, feed.Pass.Begin, feed.counted(s.Number, state))
	default:
		d.addLink(s, name, false, s.FromStart)
	}
}

// unlinkFormerMatches visits the next links, and removes those that the patterns no longer select.
func (d *decision) unlinkFormerMatches(s *Subscription) {
	change, patterns := *s.Changing, s.Config.Patterns().Matcher()
	names := d.view.LinkedStreams(s.Number, change.UnlinkedUpTo, d.stepSize())
	for _, name := range names {
		change.UnlinkedUpTo = name
		d.unlinkUnlessMatched(s, name, patterns)
	}
	s.Changing = &change
	if len(names) < d.stepSize() {
		s.Changing = nil
	}
}

// unlinkUnlessMatched reports whether it has removed the link. Like a delete of the stream, this revokes no lease.
func (d *decision) unlinkUnlessMatched(s *Subscription, name stream.Name, patterns Matcher) bool {
	if patterns.Match(name) {
		return false
	}
	l, _ := d.link(s.Number, name)
	if !l.Explicit {
		d.unlink(s, name)
	}
	return !l.Explicit
}
