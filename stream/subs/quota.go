package subs

import (
	"fmt"

	"mainstem/stream"
)

// Fixed parts of the sizes for stream.Usage.
const (
	subscriptionFixedBytes = 512
	linkFixedBytes         = 32
)

// UsedBytes returns the size of a subscription without its links; see stream.Usage. Only SetWebhook and SetPatterns change it.
func (s *Subscription) UsedBytes() uint64 {
	c := &s.Config
	return uint64(subscriptionFixedBytes + len(s.ID) + len(s.BaseURL) + len(s.Owner) +
		c.Patterns().bytes() + len(c.URL) + len(s.FirstURL) + len(c.WakeStream) + len(c.Description))
}

// LinkBytes returns the size of the links to streams; see stream.Usage. A link stores the name twice.
func LinkBytes(names ...stream.Name) (n uint64) {
	for _, name := range names {
		n += uint64(linkFixedBytes + 2*len(name))
	}
	return n
}

// checkQuota returns a rejection if a client may not create another subscription.
func (d *decision) checkQuota(c Create) *Rejection {
	q := c.Quota
	if q.PerClient > 0 && d.view.OwnerCount(c.Owner) >= q.PerClient {
		return &Rejection{Code: TooManySubscriptions,
			Detail: fmt.Sprintf("this client has %d subscriptions, the maximum of "+
				"limits.max_client_subscriptions; delete one first", q.PerClient)}
	}
	for _, pattern := range c.Config.Patterns().Include {
		if d.isPatternFull(pattern, q) {
			return tooManySubscriptions(pattern)
		}
	}
	for _, name := range c.Config.Streams {
		if d.isFull(name, q) {
			return tooManySubscriptions(string(name))
		}
	}
	return nil
}

// isFull reports whether a stream has as many subscriptions as the quota permits.
func (d *decision) isFull(name stream.Name, q Quota) bool {
	return q.PerStream > 0 && d.view.LinkCount(name) >= q.PerStream
}

func (d *decision) isPatternFull(pattern string, q Quota) bool {
	p, rej := ParsePattern(pattern)
	return q.PerStream > 0 && (rej != nil || d.view.PatternCount(p) >= q.PerStream)
}

func tooManySubscriptions(streamOrPattern string) *Rejection {
	return &Rejection{Code: TooManySubscriptions,
		Detail: quote(streamOrPattern) + " has reached the maximum of limits.max_stream_subscriptions; " +
			"delete a subscription first"}
}
