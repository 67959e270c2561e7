package subs

import "mainstem/stream"

// NameIndex is the state of the index of a subscription's explicit links. A check of permissions needs their names, and would
// otherwise read every link. Package fsm derives the entries from the links. A subscription without a pattern has no index,
// because all its links are explicit.
type NameIndex struct {
	IsStarted  bool        `json:",omitempty"` // each new explicit link gets an entry
	IsFilling  bool        `json:",omitempty"` // Continue adds the links from before the start
	FilledUpTo stream.Name `json:",omitempty"`
}

// IsComplete reports whether the index has all explicit links.
func (x NameIndex) IsComplete() bool { return x.IsStarted && !x.IsFilling }

// beginNameIndex gives a subscription its index as soon as all members support it.
func (d *decision) beginNameIndex(s *Subscription, hasLinks bool) {
	if !s.Names.IsStarted && s.Config.Pattern != "" && d.view.FeatureLevel() >= stream.NameIndexFeatureLevel {
		s.Names = NameIndex{IsStarted: true, IsFilling: hasLinks}
	}
}

// fillNameIndex visits the next links. Unlike the other steps, it holds up no worker.
func (d *decision) fillNameIndex(s *Subscription) {
	names := d.view.LinkedStreams(s.Number, s.Names.FilledUpTo, d.stepSize())
	for _, name := range names {
		s.Names.FilledUpTo = name
		if l, _ := d.link(s.Number, name); l.Explicit {
			d.change.Links = append(d.change.Links, LinkChange{Number: s.Number, Name: name, Link: l, LacksEntry: true})
		}
	}
	if len(names) < d.stepSize() {
		s.Names = NameIndex{IsStarted: true}
	}
}
