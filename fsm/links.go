package fsm

import (
	"fmt"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// Links returns the links of a subscription, sorted by stream name. If there are more than limit,
// it returns only pending links, up to limit.
func (m *Machine) Links(number uint64, limit int) ([]subs.LinkInfo, error) {
	var infos []subs.LinkInfo
	var failed error
	pendingOnly := false
	err := m.engine.Linked(number, "", func(name stream.Name) bool {
		info, ok, err := m.linkInfo(number, name)
		switch {
		case err != nil:
			failed = err
			return false
		case !ok || pendingOnly && !info.Pending:
			return true
		}
		infos = append(infos, info)
		if len(infos) > limit && !pendingOnly {
			pendingOnly = true
			infos = pendingOf(infos)
		}
		return len(infos) < limit || !pendingOnly
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		return nil, fmt.Errorf("links of subscription %d: %w", number, err)
	}
	return infos[:min(limit, len(infos))], nil
}

// EachLinked calls visit with the names of the streams of a subscription until visit returns false.
func (m *Machine) EachLinked(number uint64, visit func(stream.Name) bool) error {
	return m.engine.Linked(number, "", visit)
}

// linkInfo returns one link with the state of its stream. ok is false if the link was removed in
// the meantime.
func (m *Machine) linkInfo(number uint64, name stream.Name) (info subs.LinkInfo, ok bool, err error) {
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

func pendingOf(infos []subs.LinkInfo) []subs.LinkInfo {
	pending := infos[:0]
	for _, info := range infos {
		if info.Pending {
			pending = append(pending, info)
		}
	}
	return pending
}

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
