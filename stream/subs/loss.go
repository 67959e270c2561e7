package subs

import "mainstem/stream"

// Loss counts the data that expiry or retention has removed before a subscription acknowledged it. Explicit deletes and trims do
// not count, because a handler can remove its own messages before its acknowledgement.
type Loss struct {
	Streams uint64 // A stream counts again only after its cursor has passed the gap.
	Bytes   uint64 // of whole appends
	At      stream.Time
}

// lossLinksMax limits the subscriptions of one stream that count a removal, or forget a failure because of it.
const lossLinksMax = 1000

// countLoss must precede the removal of the links.
func (d *decision) countLoss(u *StreamUpdate) {
	from, to := u.lostRange(d.now)
	if from >= to || d.isLevel12() {
		return
	}
	ends := d.view.Feed(u.Name).ends(u.Before)
	for _, l := range d.view.LinksOf(u.Name, 0, lossLinksMax) {
		cursor := l.Link.position(u.Before)
		start, end := max(from, cursor), min(to, ends.of(l.Link))
		if start >= end {
			continue
		}
		if s := d.edit(l.Number); s != nil {
			if cursor >= u.Before.Earliest || s.Lost.Streams == 0 {
				s.Lost.Streams++
			}
			s.Lost.Bytes, s.Lost.At = s.Lost.Bytes+end-start, d.now
		}
	}
}

// forgetRemovedFailures ends the backoff of each link whose failed message a trim has removed.
func (d *decision) forgetRemovedFailures(u *StreamUpdate) {
	if d.isLevel12() {
		return
	}
	for _, linked := range d.view.LinksOf(u.Name, 0, lossLinksMax) {
		l := linked.Link
		if l.Attempts == 0 || !l.isOvertaken(u.After) {
			continue
		}
		if l.isDelayed() {
			l = l.released()
		}
		l.forgetFailure()
		if s := d.edit(linked.Number); s != nil {
			d.setLink(s, u.Name, l)
		}
	}
}

// lostRange returns the positions between which the update has removed data without a request.
func (u *StreamUpdate) lostRange(now stream.Time) (from, to uint64) {
	switch {
	case u.Before == nil || u.Before.SoftDeleted:
	case u.Ended() && !u.Before.Exists(now):
		return u.Before.Earliest, u.Before.End
	case u.onlyTrims():
		return max(u.Before.Earliest, u.RequestedStart), u.After.Earliest
	}
	return 0, 0
}

func (u *StreamUpdate) onlyTrims() bool {
	return u.IsTrim && u.Before != nil && !u.Ended() && u.After.Earliest > u.Before.Earliest
}
