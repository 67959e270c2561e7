package fsm

import (
	"fmt"
	"slices"
	"strings"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// subscriptionState contains the subscriptions as the writer sees them, including uncommitted
// changes. It is the subs.View for their rules. All subscriptions are in memory. Their links are
// cached with the streams in the writer's cache.
type subscriptionState struct {
	txn          *transaction
	byNumber     map[uint64]*subs.Subscription
	byID         map[subs.ID]uint64       // existing subscriptions
	index        subs.Index               // patterns of existing subscriptions
	byWakeStream map[stream.Name][]uint64 // subscriptions by their wake stream, in order
	ownerCounts  map[string]int           // number of existing subscriptions by owner
	feeds        map[stream.Name]subs.Feed
	keys         []subs.Key
	// epoch changes whenever a name can match other patterns than before. A stream whose link cache
	// has the current epoch is linked to all matching subscriptions.
	epoch uint64
	// unlinkedUpTo has the last link that each deleted subscription has lost. Its links are removed in
	// order, and a search from the start would pass the tombstones of all earlier ones.
	unlinkedUpTo map[uint64]stream.Name

	// Changes since the last commit.
	changed        map[uint64]struct{}
	changedLinks   map[linkKey]*linkChange
	changedWorkers map[workerKey]subs.WorkerChange // Before is as in the database.
	feedsChanged   map[stream.Name]struct{}        // streams whose feed has changed
	keysChanged    bool
	wakesStarted   int
	leasesExpired  int

	change subs.Change // reused by updateStream
}

type linkKey struct {
	number uint64
	name   stream.Name
}

// linkChange is a link that differs from the database.
type linkChange struct {
	link       subs.Link
	removed    bool
	stored     bool      // the database contains the link
	storedLink subs.Link // as in the database
	errorText  string    // the last new error
}

var _ subs.View = (*subscriptionState)(nil)

func loadSubscriptions(t *transaction) (*subscriptionState, error) {
	s := &subscriptionState{
		txn:            t,
		byNumber:       map[uint64]*subs.Subscription{},
		byID:           map[subs.ID]uint64{},
		byWakeStream:   map[stream.Name][]uint64{},
		ownerCounts:    map[string]int{},
		feeds:          map[stream.Name]subs.Feed{},
		epoch:          1,
		unlinkedUpTo:   map[uint64]stream.Name{},
		changed:        map[uint64]struct{}{},
		changedLinks:   map[linkKey]*linkChange{},
		changedWorkers: map[workerKey]subs.WorkerChange{},
		feedsChanged:   map[stream.Name]struct{}{},
	}
	err := t.engine.EachSubscription(func(number uint64, encoded []byte) error {
		sub, err := subs.DecodeSubscription(encoded)
		if err != nil {
			return fmt.Errorf("subscription %d: %w", number, err)
		}
		s.byNumber[number] = sub
		if !sub.Deleted {
			s.addToIndexes(sub)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = t.engine.EachFeed(func(name stream.Name, encoded []byte) error {
		f, err := subs.DecodeFeed(encoded)
		s.feeds[name] = f
		return err
	})
	if err != nil {
		return nil, err
	}
	s.keys, err = loadKeys(t.engine)
	return s, err
}

func loadKeys(engine *storage.Engine) ([]subs.Key, error) {
	encoded, ok, err := engine.SigningKeys()
	if err != nil || !ok {
		return nil, err
	}
	return subs.DecodeKeys(encoded)
}

func (s *subscriptionState) addToIndexes(sub *subs.Subscription) {
	s.byID[sub.ID] = sub.Number
	if sub.Owner != "" {
		s.ownerCounts[sub.Owner]++
	}
	s.index.AddAll(sub.Config.Patterns().Matcher(), sub.Number)
	if w := sub.Config.WakeStream; w != "" {
		s.byWakeStream[w] = append(s.byWakeStream[w], sub.Number) // the highest number so far
	}
	s.epoch++
}

func (s *subscriptionState) removeFromIndexes(sub *subs.Subscription) {
	delete(s.byID, sub.ID)
	if sub.Owner != "" {
		if s.ownerCounts[sub.Owner]--; s.ownerCounts[sub.Owner] == 0 {
			delete(s.ownerCounts, sub.Owner)
		}
	}
	s.index.RemoveAll(sub.Config.Patterns().Matcher(), sub.Number)
	if w := sub.Config.WakeStream; w != "" {
		s.byWakeStream[w] = slices.DeleteFunc(s.byWakeStream[w],
			func(number uint64) bool { return number == sub.Number })
		if len(s.byWakeStream[w]) == 0 {
			delete(s.byWakeStream, w)
		}
	}
	s.epoch++
}

// execute executes an encoded command about subscriptions.
func (s *subscriptionState) execute(body []byte) (stream.Result, error) {
	cmd, err := subs.DecodeCommand(body)
	if err != nil {
		return stream.Result{}, err
	}
	var change subs.Change
	result := subs.Decide(s, s.txn.globals.Now, cmd, &change)
	s.apply(&change)
	return stream.Result{Outcome: stream.Outcome{SubscriptionResult: subs.AppendResult(nil, cmd, result)}}, nil
}

// updateStream updates the subscriptions of a stream after a command has changed it.
func (s *subscriptionState) updateStream(update subs.StreamUpdate) {
	c := &s.change
	*c = subs.Change{Subscriptions: c.Subscriptions[:0], Links: c.Links[:0], Feeds: c.Feeds[:0]}
	subs.DecideStreamUpdate(s, s.txn.globals.Now, update, c)
	s.apply(c)
	clear(c.Subscriptions)
}

func (s *subscriptionState) apply(c *subs.Change) {
	if c.Allocated != 0 {
		s.txn.globals.LastAllocated = c.Allocated
	}
	for _, sub := range c.Subscriptions {
		s.put(sub)
	}
	for _, link := range c.Links {
		s.putLink(link)
		if link.Removed && s.byNumber[link.Number].Deleted {
			s.unlinkedUpTo[link.Number] = link.Name
		}
	}
	for _, w := range c.Workers {
		s.putWorker(w)
	}
	for _, f := range c.Feeds {
		s.putFeed(f)
	}
	for _, number := range c.Removed {
		s.txn.countSubscription(s.byNumber[number], true)
		delete(s.byNumber, number)
		delete(s.unlinkedUpTo, number)
		s.changed[number] = struct{}{}
	}
	if c.Keys != nil {
		s.keys, s.keysChanged = c.Keys, true
	}
	s.wakesStarted += c.WakesStarted
	s.leasesExpired += c.LeasesExpired
	if c.Event != nil {
		// The rules have checked that the wake stream accepts the event. The limits are for clients
		// only: without its event, a wake would reach no worker.
		limits := s.txn.limits
		s.txn.limits, s.txn.isWakeEvent = stream.Limits{}, s.txn.level != stream.ConvertedFeatureLevel
		s.txn.executeStream(stream.Append{Name: c.Event.Stream, ContentType: "application/json",
			Body: c.Event.Body})
		s.txn.limits, s.txn.isWakeEvent = limits, false
	}
}

func (s *subscriptionState) put(sub *subs.Subscription) {
	before := s.byNumber[sub.Number]
	switch {
	case before == nil:
		s.txn.countSubscription(sub, false)
		s.addToIndexes(sub)
	case sub.Deleted && !before.Deleted:
		s.removeFromIndexes(before)
	case sub.Changing != nil && before.Changing == nil:
		s.index.RemoveAll(before.Config.Patterns().Matcher(), sub.Number)
		s.index.AddAll(sub.Config.Patterns().Matcher(), sub.Number)
		s.epoch++
		fallthrough
	case sub.Config.URL != before.Config.URL:
		s.txn.countSubscription(before, true)
		s.txn.countSubscription(sub, false)
	}
	s.byNumber[sub.Number] = sub
	s.changed[sub.Number] = struct{}{}
}

func (s *subscriptionState) putFeed(c subs.FeedChange) {
	s.feedsChanged[c.Name] = struct{}{}
	if c.Feed.IsZero() {
		delete(s.feeds, c.Name)
		return
	}
	s.feeds[c.Name] = c.Feed
	if c.Feed.Pass != nil {
		s.linksOf(c.Name).epoch = 0 // the pass links the matching subscriptions
	}
}

// stage adds the changes to the batch. Their order does not matter, because only stageQueues
// writes a key twice.
func (s *subscriptionState) stage(b *storage.Batch) {
	for number := range s.changed {
		if sub := s.byNumber[number]; sub != nil {
			b.PutSubscription(number, subs.AppendSubscription(nil, sub))
		} else {
			b.DeleteSubscription(number)
		}
	}
	var buf []byte
	for key, change := range s.changedLinks {
		switch {
		case !change.removed:
			buf = subs.AppendLink(buf[:0], change.link)
			b.PutLink(key.name, key.number, buf, !change.stored)
		case change.stored:
			b.DeleteLink(key.name, key.number)
		}
		change.stageWork(b, key)
	}
	s.stageQueues(b)
	s.stageWorkers(b)
	clear(s.changedLinks)
	for name := range s.feedsChanged {
		if f, ok := s.feeds[name]; ok {
			b.PutFeed(name, subs.AppendFeed(nil, f))
		} else {
			b.PutFeed(name, nil)
		}
	}
	if s.keysChanged {
		b.PutSigningKeys(subs.AppendKeys(nil, s.keys))
	}
}

func (s *subscriptionState) SubscriptionByID(id subs.ID) *subs.Subscription {
	return s.byNumber[s.byID[id]]
}

func (s *subscriptionState) SubscriptionByNumber(number uint64) *subs.Subscription {
	return s.byNumber[number]
}

func (s *subscriptionState) SubscriptionCount() int { return len(s.byID) }

func (s *subscriptionState) OwnerCount(owner string) int { return s.ownerCounts[owner] }

func (s *subscriptionState) PatternCount(p subs.Pattern) int { return s.index.Count(p) }

func (s *subscriptionState) Feed(name stream.Name) subs.Feed { return s.feeds[name] }

func (s *subscriptionState) MatchingSubscriptions(name stream.Name, above uint64, limit int) []uint64 {
	return s.index.Match(name, above, limit)
}

func (s *subscriptionState) UnlinkedMatches(name stream.Name, all bool, limit int) []uint64 {
	cache := s.linksOf(name)
	if cache.epoch == s.epoch && !all {
		return nil
	}
	cache.epoch = s.epoch
	return s.index.Match(name, 0, limit)
}

func (s *subscriptionState) IsWakeStream(name stream.Name) bool { return len(s.byWakeStream[name]) > 0 }

func (s *subscriptionState) WithWakeStream(name stream.Name) []uint64 { return s.byWakeStream[name] }

func (s *subscriptionState) Stream(name stream.Name) *stream.State { return s.txn.Stream(name) }

// IsAppendEnd is only asked about the inside of the retained data, where an append ends at the start of each record.
func (s *subscriptionState) IsAppendEnd(incarnation, pos uint64) bool {
	return s.txn.findRecordStart(incarnation, pos) || s.txn.IsAppendEnd(incarnation, pos)
}

func (s *subscriptionState) LastAllocated() uint64 { return s.txn.globals.LastAllocated }

func (s *subscriptionState) FeatureLevel() byte { return s.txn.level }

func (s *subscriptionState) Keys() []subs.Key { return s.keys }

// LinkedStreams merges the links in the database with the uncommitted changes, because the result
// must not depend on which entries are committed together.
func (s *subscriptionState) LinkedStreams(number uint64, after stream.Name, limit int) []stream.Name {
	var names []stream.Name
	for key, change := range s.changedLinks {
		if key.number == number && key.name > after && !change.removed && !change.stored {
			names = append(names, key.name)
		}
	}
	isCurrent := func(name stream.Name) bool {
		change := s.changedLinks[linkKey{number, name}]
		return change == nil || !change.removed
	}
	return mergeNames(names, limit, isCurrent, func(visit func(stream.Name) bool) error {
		return s.txn.engine.Linked(number, max(after, s.unlinkedUpTo[number]), visit)
	})
}

// StreamsAfter merges the streams in the database with the uncommitted changes.
func (s *subscriptionState) StreamsAfter(prefix string, after stream.Name, limit int) []stream.Name {
	var names []stream.Name
	uncommitted := make(map[stream.Name]bool, len(s.txn.dirty))
	for _, changed := range s.txn.dirty {
		uncommitted[changed.name] = true
		if changed.current != nil && changed.name > after && strings.HasPrefix(string(changed.name), prefix) {
			names = append(names, changed.name)
		}
	}
	isCurrent := func(name stream.Name) bool { return !uncommitted[name] }
	return mergeNames(names, limit, isCurrent, func(visit func(stream.Name) bool) error {
		return s.txn.engine.EachName(prefix, string(after), visit)
	})
}

// mergeNames returns up to limit of the first names: of the given ones, and of the stored ones that
// isCurrent accepts.
func mergeNames(
	names []stream.Name, limit int,
	isCurrent func(stream.Name) bool, stored func(visit func(stream.Name) bool) error,
) []stream.Name {
	n := 0
	err := stored(func(name stream.Name) bool {
		if isCurrent(name) {
			names = append(names, name)
			n++
		}
		return n < limit
	})
	must(err)
	slices.Sort(names)
	return names[:min(limit, len(names))]
}
