package fsm

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// committedSubscriptions contains the committed subscriptions for readers, and a schedule of their
// tasks.
type committedSubscriptions struct {
	watches groupWatches

	mu            sync.RWMutex // guards the following fields
	byNumber      map[uint64]*subs.Subscription
	byID          map[subs.ID]uint64
	feeds         map[stream.Name]subs.Feed
	updating      map[stream.Name]struct{} // streams with a pass
	keys          []subs.Key
	due           schedule
	changed       chan struct{} // closed by the next change; nil if no goroutine waits
	wakesStarted  uint64        // since the start of the process
	leasesExpired uint64
}

func newCommittedSubscriptions() *committedSubscriptions {
	return &committedSubscriptions{watches: groupWatches{byNumber: map[uint64]watchedGroup{}}}
}

// load replaces the content with the state of the writer.
func (c *committedSubscriptions) load(writer *subscriptionState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byNumber, c.byID, c.due = map[uint64]*subs.Subscription{}, map[subs.ID]uint64{}, newSchedule()
	c.feeds, c.updating = map[stream.Name]subs.Feed{}, map[stream.Name]struct{}{}
	c.keys = writer.keys
	for _, s := range writer.byNumber {
		c.put(s)
	}
	for name, f := range writer.feeds {
		c.putFeed(name, f)
	}
	c.watches.notifyAll()
	c.notify()
}

// subscriptionChanges are the changes of one commit. They do not refer to anything that the writer changes afterwards.
type subscriptionChanges struct {
	byNumber                    map[uint64]*subs.Subscription // nil for a removed one
	workers                     []workerKey
	feeds                       map[stream.Name]subs.Feed
	keys                        []subs.Key
	keysChanged                 bool
	wakesStarted, leasesExpired int
}

// moveChanges replaces c with the changes since the last commit, which must have been staged.
func (s *subscriptionState) moveChanges(c *subscriptionChanges) {
	*c = subscriptionChanges{keys: s.keys, keysChanged: s.keysChanged, wakesStarted: s.wakesStarted, leasesExpired: s.leasesExpired}
	if len(s.changed)+len(s.changedWorkers)+len(s.feedsChanged) > 0 {
		c.byNumber, c.feeds = make(map[uint64]*subs.Subscription, len(s.changed)), map[stream.Name]subs.Feed{}
		c.workers = slices.Collect(maps.Keys(s.changedWorkers))
	}
	for number := range s.changed {
		c.byNumber[number] = s.byNumber[number]
	}
	for name := range s.feedsChanged {
		c.feeds[name] = s.feeds[name]
	}
	clear(s.changed)
	clear(s.changedWorkers)
	clear(s.feedsChanged)
	s.keysChanged, s.wakesStarted, s.leasesExpired = false, 0, 0
}

// publish applies the changes of a commit.
func (c *committedSubscriptions) publish(changes *subscriptionChanges) {
	if changes.byNumber == nil && !changes.keysChanged {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watches.notify(changes, c.byNumber) // The requests need c.mu to look, so they find the changes.
	for number, s := range changes.byNumber {
		if s != nil {
			c.put(s)
		} else {
			c.remove(number)
		}
	}
	for name, f := range changes.feeds {
		c.putFeed(name, f)
	}
	c.keys = changes.keys
	c.wakesStarted += uint64(changes.wakesStarted)
	c.leasesExpired += uint64(changes.leasesExpired)
	c.notify()
}

func (c *committedSubscriptions) put(s *subs.Subscription) {
	c.byNumber[s.Number] = s
	switch {
	case !s.Deleted:
		c.byID[s.ID] = s.Number
	case c.byID[s.ID] == s.Number:
		delete(c.byID, s.ID)
	}
	task, at := s.NextTask()
	c.due.set(s.Number, at, task != subs.NoTask)
}

func (c *committedSubscriptions) remove(number uint64) {
	if s := c.byNumber[number]; s != nil && c.byID[s.ID] == number {
		delete(c.byID, s.ID)
	}
	delete(c.byNumber, number)
	c.due.set(number, 0, false)
}

func (c *committedSubscriptions) putFeed(name stream.Name, f subs.Feed) {
	delete(c.feeds, name)
	delete(c.updating, name)
	if !f.IsZero() {
		c.feeds[name] = f
	}
	if f.Pass != nil {
		c.updating[name] = struct{}{}
	}
}

func (c *committedSubscriptions) feed(name stream.Name) subs.Feed {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.feeds[name]
}

func (c *committedSubscriptions) notify() {
	notify(c.changed)
	c.changed = nil
}

// Subscription returns the subscription with an ID.
func (m *Machine) Subscription(id subs.ID) (*subs.Subscription, bool) {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	number, ok := c.byID[id]
	return c.byNumber[number], ok
}

// SubscriptionByNumber returns the subscription with a number, unless it is deleted.
func (m *Machine) SubscriptionByNumber(number uint64) (*subs.Subscription, bool) {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	s := c.byNumber[number]
	if s == nil || s.Deleted {
		return nil, false
	}
	return s, true
}

// EachSubscription calls fn for each existing subscription in the order of their numbers, until fn
// returns false. fn may call methods of the machine.
func (m *Machine) EachSubscription(fn func(*subs.Subscription) bool) {
	for _, s := range m.subscriptions.all() {
		if !fn(s) {
			return
		}
	}
}

func (c *committedSubscriptions) all() []*subs.Subscription {
	c.mu.RLock()
	defer c.mu.RUnlock()
	list := make([]*subs.Subscription, 0, len(c.byID))
	for _, number := range c.byID {
		list = append(list, c.byNumber[number])
	}
	slices.SortFunc(list, func(a, b *subs.Subscription) int {
		if a.Number < b.Number {
			return -1
		}
		return 1
	})
	return list
}

// DueSubscriptions returns up to limit subscriptions with a task that is due at now, earliest
// first; see subs.Subscription.NextTask.
func (m *Machine) DueSubscriptions(now stream.Time, limit int) []*subs.Subscription {
	c := m.subscriptions
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*subs.Subscription
	for _, number := range c.due.due(now, limit) {
		list = append(list, c.byNumber[number])
	}
	return list
}

// StreamsToUpdate returns up to limit streams that need a subs.UpdateSubscriptions command.
func (m *Machine) StreamsToUpdate(limit int) []stream.Name {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	var names []stream.Name
	for name := range c.updating {
		if len(names) == limit {
			break
		}
		names = append(names, name)
	}
	return names
}

// NextTaskTime returns the time at which the next task of a subscription is due. ok is false if
// there is none.
func (m *Machine) NextTaskTime() (at stream.Time, ok bool) {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.due.first()
}

// SubscriptionsChanged returns a channel that is closed by the next commit that changes
// subscriptions.
func (m *Machine) SubscriptionsChanged() <-chan struct{} {
	c := m.subscriptions
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.changed
}

// SigningKeys returns the signing keys of webhooks, the active one last.
func (m *Machine) SigningKeys() []subs.Key {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.keys
}

// SubscriptionStats contains the values for metrics of subscriptions.
type SubscriptionStats struct {
	Count                       int
	Failed                      int
	Failing                     int                  // those of Failed that have work; without work, no delivery would end the failure
	WakesStarted, LeasesExpired uint64               // since the start of the process
	Lagging                     []*subs.Subscription // up to laggingMax with pending links, in the order of LagsSince
	// Groups has the oldest groupsMax subscriptions whose workers fetch. Neither load nor a new subscription displaces one, so an
	// autoscaler can rely on its series.
	Groups []*subs.Subscription
	// Others has the oldest groupsMax other subscriptions that are paused, wait for a worker, or have lost data.
	Others []*subs.Subscription
}

// These constants limit the subscriptions that metrics name.
const laggingMax, groupsMax = 10, 500

func compareAge(a, b *subs.Subscription) int { return cmp.Compare(a.Number, b.Number) }

func compareLag(a, b *subs.Subscription) int {
	return cmp.Or(cmp.Compare(a.LagsSince(), b.LagsSince()), compareAge(a, b))
}

// insertBounded inserts into a sorted list, and keeps its first limit elements.
func insertBounded[T any](list []T, v T, limit int, compare func(a, b T) int) []T {
	at, _ := slices.BinarySearchFunc(list, v, compare)
	if at == limit {
		return list
	}
	return slices.Insert(list[:min(len(list), limit-1)], at, v)
}

// SubscriptionStats returns the current values.
func (m *Machine) SubscriptionStats() SubscriptionStats {
	c := m.subscriptions
	c.mu.RLock()
	defer c.mu.RUnlock()
	stats := SubscriptionStats{Count: len(c.byID), WakesStarted: c.wakesStarted,
		LeasesExpired: c.leasesExpired}
	for _, number := range c.byID {
		s := c.byNumber[number]
		if s.Failed {
			stats.Failed++
		}
		if s.Failed && (s.Pending > 0 || s.WakeID != "") {
			stats.Failing++
		}
		if s.Pending > 0 {
			stats.Lagging = insertBounded(stats.Lagging, s, laggingMax, compareLag)
		}
		if s.Group.Version != 0 || s.Config.Kind == subs.FetchOnly {
			stats.Groups = insertBounded(stats.Groups, s, groupsMax, compareAge)
		} else if s.IsPaused() || s.Lost.Bytes > 0 || s.Pending > 0 && s.Config.Kind == subs.PullWake {
			stats.Others = insertBounded(stats.Others, s, groupsMax, compareAge)
		}
	}
	return stats
}
