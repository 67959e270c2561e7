package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// Links returns the links of a subscription, sorted by stream name. If there are more than limit,
// it returns only pending links: up to limit from the head of the queue.
func (m *Machine) Links(number uint64, limit int) (infos []subs.LinkInfo, err error) {
	s, ok := m.SubscriptionByNumber(number)
	if !ok {
		return nil, nil
	}
	count, err := m.CountLinks(number, "", limit+1)
	switch {
	case err != nil:
	case count <= limit:
		infos, err = m.LinksIn(number, "", limit)
	case s.Queue.IsComplete():
		infos, err = m.QueuedLinks(s, limit)
		slices.SortFunc(infos, func(a, b subs.LinkInfo) int { return cmp.Compare(a.Name, b.Name) })
	case s.Pending > 0:
		infos, err = m.searchLinks(number, "", limit, true)
	}
	if err != nil {
		return nil, fmt.Errorf("links of subscription %d: %w", number, err)
	}
	return infos, nil
}

// LinksIn returns the first limit links whose names have a prefix.
func (m *Machine) LinksIn(number uint64, prefix string, limit int) ([]subs.LinkInfo, error) {
	return m.searchLinks(number, prefix, limit, false)
}

// searchLinks returns up to limit links in the order of their names.
func (m *Machine) searchLinks(number uint64, prefix string, limit int, pendingOnly bool) (infos []subs.LinkInfo, failed error) {
	defer m.engine.ReuseIterators()()
	err := m.eachLinkedIn(number, prefix, func(name stream.Name) bool {
		info, ok, err := m.Link(number, name)
		if failed = err; ok && (info.Pending || !pendingOnly) {
			infos = append(infos, info)
		}
		return failed == nil && len(infos) < limit
	})
	return infos, cmp.Or(failed, err)
}

// QueuedLinks reads the first limit entries of a subscription's queue, and returns their pending links.
//
// It stops at the last rank of s. The database can already have later entries, but the states of their
// streams may not be published yet, so they would seem not to be pending.
func (m *Machine) QueuedLinks(s *subs.Subscription, limit int) (infos []subs.LinkInfo, failed error) {
	if limit == 0 {
		return nil, nil
	}
	defer m.engine.ReuseIterators()()
	err := m.engine.Queue(s.Number, s.Queue.Head, s.Queue.Last, func(_ uint64, name stream.Name) bool {
		info, ok, err := m.Link(s.Number, name)
		if failed = err; ok && info.Pending {
			infos = append(infos, info)
		}
		limit--
		return failed == nil && limit > 0
	})
	return infos, cmp.Or(failed, err)
}

// EachLinked calls visit with the names of the streams of a subscription until visit returns false.
func (m *Machine) EachLinked(number uint64, visit func(stream.Name) bool) error {
	return m.engine.Linked(number, "", visit)
}

// EachNamed is EachLinked for the explicit links. A subscription with a pattern needs a complete subs.NameIndex.
func (m *Machine) EachNamed(s *subs.Subscription, visit func(stream.Name) bool) error {
	if s.Config.Pattern == "" {
		return m.EachLinked(s.Number, visit)
	}
	return m.engine.EachNamed(s.Number, visit)
}

// CountLinks counts up to limit links whose names have a prefix. It reads no cursor.
func (m *Machine) CountLinks(number uint64, prefix string, limit int) (count int, err error) {
	err = m.eachLinkedIn(number, prefix, func(stream.Name) bool {
		count++
		return count < limit
	})
	return count, err
}

// eachLinkedIn is EachLinked for the names with a prefix.
func (m *Machine) eachLinkedIn(number uint64, prefix string, visit func(stream.Name) bool) error {
	if prefix != "" { // A name can end with a slash.
		_, isLinked, err := m.engine.Link(stream.Name(prefix), number)
		if err != nil || isLinked && !visit(stream.Name(prefix)) {
			return err
		}
	}
	return m.engine.Linked(number, stream.Name(prefix), func(name stream.Name) bool {
		return strings.HasPrefix(string(name), prefix) && visit(name)
	})
}

// Link returns one link with the state of its stream. ok is false if there is no such link.
func (m *Machine) Link(number uint64, name stream.Name) (info subs.LinkInfo, ok bool, err error) {
	encoded, ok, err := m.engine.Link(name, number)
	if err != nil || !ok {
		return info, false, err
	}
	link, err := subs.DecodeLink(encoded)
	if err != nil {
		return info, false, err
	}
	state, err := m.cache.state(name)
	if err != nil {
		return info, false, err
	}
	return link.Info(name, state, m.subscriptions.feed(name)), true, nil
}

// IsUpdating reports whether a subs.Pass of a stream is running.
func (m *Machine) IsUpdating(name stream.Name) bool { return m.subscriptions.feed(name).Pass != nil }

// EachLinkOf calls visit with the subscriptions of a stream until visit returns false.
func (m *Machine) EachLinkOf(name stream.Name, visit func(*subs.Subscription, subs.Link) bool) error {
	return m.engine.LinksOf(name, 0, func(number uint64, encoded []byte) (bool, error) {
		link, err := subs.DecodeLink(encoded)
		if err != nil {
			return false, err
		}
		s, ok := m.SubscriptionByNumber(number)
		return !ok || s.Deleted || visit(s, link), nil
	})
}
