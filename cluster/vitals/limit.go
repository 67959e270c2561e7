package vitals

import (
	"fmt"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
)

const (
	// nearPercent is the use from which a limit is near. The alert LimitUsage has the same value.
	nearPercent = 80
	// A refusal below busyPercent is the matter of its client, which exceeds its share or has sent a huge request.
	busyPercent = 50
	// After a refusal, a limit counts as reached for reachedTime while it is near. With more room, it counts as near for
	// burstTime, because the use of memory can fall to 0 between two bursts.
	reachedTime = time.Minute
	burstTime   = 5 * time.Second

	limitRunbook = ": docs/runbooks/LimitUsage.md"
)

// Use is the use of a limit on one node.
type Use struct {
	Limit string `json:"limit"` // Limit.Setting
	Node  string `json:"node"`
	Used  int64  `json:"used"`
	Max   int64  `json:"max"`
}

// Ratio returns 1 for a limit that is reached.
func (u Use) Ratio() float64 { return float64(u.Used) / float64(u.Max) }

// Percent rounds Ratio down.
func (u Use) Percent() int { return int(100 * float64(u.Used) / float64(u.Max)) }

type watchedLimit struct {
	*Limit
	max       int64
	used      func() int64
	refusals  atomic.Uint64
	refusedAt atomic.Pointer[time.Time]
}

// WatchLimit adds a limit, unless maximum is 0. used must be fast, and must not call the Monitor.
func (m *Monitor) WatchLimit(l *Limit, maximum int64, used func() int64) {
	if m == nil || maximum <= 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limits = append(m.limits, &watchedLimit{Limit: l, max: maximum, used: used})
}

// CountRefusal counts a request that a limit has just refused. It counts nothing if the limit has room for other clients.
func (m *Monitor) CountRefusal(limit *Limit) {
	if m == nil {
		return
	}
	limits, _ := m.watched()
	for _, l := range limits {
		if l.Limit == limit && l.use("").Percent() >= busyPercent {
			l.refusals.Add(1)
			l.refusedAt.Store(new(time.Now()))
		}
	}
}

// Uses returns the current use of each limit.
func (m *Monitor) Uses() (uses []Use) {
	limits, _ := m.watched()
	for _, l := range limits {
		uses = append(uses, l.use(m.cfg.NodeID))
	}
	return uses
}

func (l *watchedLimit) use(node string) Use {
	return Use{Limit: l.Setting, Node: node, Used: l.used(), Max: l.max}
}

func (l *watchedLimit) hasRefusedWithin(d time.Duration) bool {
	at := l.refusedAt.Load()
	return at != nil && time.Since(*at) < d
}

// rate returns the kind of condition of a limit, or nil if it has enough room. A follower can have another value than the
// leader, so it rates a limit of the cluster only after a refusal.
func (l *watchedLimit) rate(u Use, isLeader bool) *conditions.Kind {
	isNear, hasRefused := u.Percent() >= nearPercent, l.hasRefusedWithin(reachedTime)
	switch {
	case l.IsOfCluster && !isLeader && !hasRefused:
		return nil
	case isNear && (hasRefused || u.Max-u.Used < max(l.roomMin, 1)):
		return conditions.LimitReached
	case isNear, l.hasRefusedWithin(burstTime):
		return conditions.LimitNear
	}
	return nil
}

func (l *watchedLimit) fault(u Use, kind *conditions.Kind) conditions.Fault {
	f, owner := conditions.Fault{Subject: l.Setting, Fix: l.Fix + limitRunbook, IsOfCluster: l.IsOfCluster}, u.Node
	if l.IsOfCluster {
		owner = "the cluster"
	}
	switch {
	case kind == conditions.LimitReached:
		f.Cause = fmt.Sprintf("%s has reached %s, and refuses %s", owner, l.Setting, l.Refuses)
	case u.Percent() >= nearPercent:
		f.Cause = fmt.Sprintf("%s uses %d %% of %s", owner, u.Percent(), l.Setting)
	default:
		f.Cause = fmt.Sprintf("%s has just refused %s because of %s", owner, l.Refuses, l.Setting)
	}
	return f
}
