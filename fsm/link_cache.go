package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// cachedLinksMax is the maximum number of cached links of a stream: one more than an append
// updates. Streams with more links read them from the database.
const cachedLinksMax = subs.ImmediateUpdatesMax + 1

// linkCache contains the links of one stream, or only their number if there are many.
type linkCache struct {
	epoch uint64            // epoch in which all matching subscriptions were linked; 0 for none
	links []subs.StreamLink // in order of their numbers; nil if many is true
	many  bool              // there are more than cachedLinksMax links
	count int               // number of links if many is true; 0 until it is needed
}

// unused reports whether the stream has no links and no new pattern can match it.
func (l *linkCache) unused(epoch uint64) bool {
	return l != nil && l.epoch == epoch && len(l.links) == 0 && !l.many
}

func byNumber(l subs.StreamLink, number uint64) int { return cmp.Compare(l.Number, number) }

// linksOf returns the link cache of a stream. It loads the links on first use. At this time the
// stream has no uncommitted links, so the links in the database are current.
func (s *subscriptionState) linksOf(name stream.Name) *linkCache {
	cached := s.txn.streams.get(name)
	if cached.links == nil {
		cached.links = &linkCache{}
		if len(s.byNumber) <= probedSubscriptionsMax {
			cached.links.links = s.probedLinks(name)
		} else if links := s.storedLinks(name, 0, cachedLinksMax+1); len(links) > cachedLinksMax {
			cached.links.many = true
		} else {
			cached.links.links = links
		}
	}
	return cached.links
}

// probedSubscriptionsMax is the number of subscriptions up to which one exact key for each is cheaper than a range seek,
// which loads a block of each table that spans the name.
const probedSubscriptionsMax = 8

// probedLinks returns all links of a stream in the database. A subscription is removed only after its last link.
func (s *subscriptionState) probedLinks(name stream.Name) (links []subs.StreamLink) {
	must(s.txn.engine.LinksAmong(name, slices.Sorted(maps.Keys(s.byNumber)), func(number uint64, encoded []byte) error {
		link, err := subs.DecodeLink(encoded)
		links = append(links, subs.StreamLink{Number: number, Link: link})
		return err
	}))
	return links
}

// storedLinks returns up to limit links from the database that have not changed since the last
// commit.
func (s *subscriptionState) storedLinks(name stream.Name, above uint64, limit int) (links []subs.StreamLink) {
	err := s.txn.engine.LinksOf(name, above, func(number uint64, encoded []byte) (more bool, err error) {
		if s.changedLinks[linkKey{number, name}] != nil {
			return true, nil
		}
		link, err := subs.DecodeLink(encoded)
		links = append(links, subs.StreamLink{Number: number, Link: link})
		return len(links) < limit, err
	})
	must(err)
	return links
}

func (s *subscriptionState) LinksOf(name stream.Name, above uint64, limit int) []subs.StreamLink {
	cache := s.linksOf(name)
	links := cache.links
	if cache.many {
		links = s.storedLinks(name, above, limit)
		for key, change := range s.changedLinks {
			if key.name == name && key.number > above && !change.removed {
				links = append(links, subs.StreamLink{Number: key.number, Link: change.link})
			}
		}
		slices.SortFunc(links, func(a, b subs.StreamLink) int { return cmp.Compare(a.Number, b.Number) })
	} else if above > 0 {
		at, found := slices.BinarySearchFunc(links, above, byNumber)
		if found {
			at++
		}
		links = links[at:]
	}
	return links[:min(limit, len(links))]
}

func (s *subscriptionState) LinkCount(name stream.Name) int {
	cache := s.linksOf(name)
	if !cache.many {
		return len(cache.links)
	}
	if cache.count == 0 {
		cache.count = len(s.LinksOf(name, 0, math.MaxInt))
	}
	return cache.count
}

func (s *subscriptionState) Link(number uint64, name stream.Name) (subs.Link, bool) {
	cache := s.linksOf(name)
	if !cache.many {
		at, ok := slices.BinarySearchFunc(cache.links, number, byNumber)
		if !ok {
			return subs.Link{}, false
		}
		return cache.links[at].Link, true
	}
	if change := s.changedLinks[linkKey{number, name}]; change != nil {
		return change.link, !change.removed
	}
	encoded, ok, err := s.txn.engine.Link(name, number)
	if must(err); !ok {
		return subs.Link{}, false
	}
	link, err := subs.DecodeLink(encoded)
	must(err)
	return link, true
}

func (s *subscriptionState) putLink(c subs.LinkChange) {
	cache := s.linksOf(c.Name)
	before, had := s.Link(c.Number, c.Name)
	s.txn.countLink(c, had)
	if (c.Link.Explicit != before.Explicit || c.LacksEntry) && s.byNumber[c.Number].Names.IsStarted {
		s.txn.batch.SetNamed(c.Number, c.Name, c.Link.Explicit)
	}
	key := linkKey{c.Number, c.Name}
	change := s.changedLinks[key]
	if change == nil {
		change = &linkChange{stored: had, storedLink: before}
		s.changedLinks[key] = change
	}
	change.link, change.removed, change.errorText = c.Link, c.Removed, cmp.Or(c.Error, change.errorText)
	if c.Removed {
		cache.epoch = 0 // a pattern can match the stream and link it again
	}
	cache.put(c, had)
}

// put applies a change to the cached links.
func (l *linkCache) put(c subs.LinkChange, had bool) {
	if l.many {
		switch {
		case l.count == 0: // not counted yet
		case c.Removed && had:
			l.count--
		case !c.Removed && !had:
			l.count++
		}
		return
	}
	at, _ := slices.BinarySearchFunc(l.links, c.Number, byNumber)
	next := subs.StreamLink{Number: c.Number, Link: c.Link}
	switch {
	case c.Removed && had:
		l.links = slices.Delete(l.links, at, at+1)
	case c.Removed:
	case had:
		l.links[at] = next
	default:
		l.links = slices.Insert(l.links, at, next)
	}
	if len(l.links) > cachedLinksMax {
		l.links, l.many, l.count = nil, true, len(l.links)
	}
}
