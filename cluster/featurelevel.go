package cluster

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/stream"
)

// LevelError means that a member runs a version that does not support a command, or holds a lower level: an
// upgrade is incomplete. The command was not proposed.
type LevelError struct {
	Needs  byte     // feature level of the command
	Has    byte     // feature level that all members support
	Behind []string // members with a lower level than Needs, and members without a report
	Held   []string // members of Behind that hold their level
}

func (e *LevelError) Error() string {
	var remedies []string
	isHeld := func(id string) bool { return slices.Contains(e.Held, id) }
	if old := slices.DeleteFunc(slices.Clone(e.Behind), isHeld); len(old) > 0 {
		remedies = append(remedies, "upgrade, start or remove "+strings.Join(old, ", "))
	}
	if len(e.Held) > 0 {
		remedies = append(remedies, "restart "+strings.Join(e.Held, ", ")+" without "+maxLevelKey)
	}
	return fmt.Sprintf("the command needs feature level %d, and the members support level %d; nothing was written; %s",
		e.Needs, e.Has, strings.Join(remedies, "; "))
}

// Unwrap returns stream.ErrUpgradeUnfinished.
func (e *LevelError) Unwrap() error { return stream.ErrUpgradeUnfinished }

// Remove implements consensus.RefusedCommands.
func (e *LevelError) Remove(envelope []byte) (rest []byte, positions []int) {
	return stream.WithoutCommandsAbove(envelope, e.Has)
}

// featureLevels determines the feature level that all members support. A command with a higher
// level must not be in the log: the members that do not support it would stop at each start.
type featureLevels struct {
	nodeID  string
	version string
	own     byte // of this version
	limit   byte // Config.MaxLevel
	local   Local
	log     *slog.Logger
	group   *consensus.Group
	reports *reportTable
	stable  consensus.StableStore // stores agreed
	started time.Time             // of this node

	stop func(error) // Config.Stop

	updating  sync.Mutex           // held during update, so that the newest result remains; guards newcomers
	newcomers map[string]*newcomer // by node ID
	current   atomic.Uint32        // result of the last update; 0 before
	// agreed is the highest level that all members supported at one time, as far as this node
	// knows. The log may contain commands of this level. It counts for members without a report.
	// Only the leader raises it, because a follower cannot see a node that is being admitted.
	agreed atomic.Uint32
	stored byte // the value of agreed in stable; only storeAgreed changes it after the start
}

// newcomer is a node that this leader admits. The level in its request counts until its first report. A member that
// returns without its data is removed first, and the level of the cluster would otherwise rise in that moment.
type newcomer struct {
	joinRequest
	isPending bool // The admission has not ended.
}

// Supports reports whether all members are known to support a feature level.
func (n *Node) Supports(level byte) bool {
	return uint32(level) <= n.levels.current.Load() || n.group.Status().Started && level <= n.levels.update()
}

// NewerVersion returns the version and the level of a member whose level this version does not support, or "". A node
// can get an entry before the first report, so it waits for the life of a report.
func (n *Node) NewerVersion() (version string, level byte) {
	for start := time.Now(); ; time.Sleep(n.cfg.StatusInterval / 10) {
		for _, r := range n.reports.allRecent() {
			if r.Level > n.levels.own {
				return r.Version, r.Level
			}
		}
		if len(n.group.Members()) < 2 || time.Since(start) > n.reports.life {
			return "", 0
		}
	}
}

// checkEnvelope returns an error if an envelope must not be proposed.
func (f *featureLevels) checkEnvelope(envelope []byte) error {
	return f.check(stream.EnvelopeFeatureLevel(envelope))
}

// check returns an error if a command with this level must not be proposed.
func (f *featureLevels) check(needs byte) error {
	if uint32(needs) <= f.current.Load() || !f.group.Status().Started {
		return nil
	}
	if has := f.update(); needs > has {
		behind := f.behind(needs)
		return &LevelError{Needs: needs, Has: has, Behind: behind, Held: f.holding(behind)}
	}
	return nil
}

// reserve keeps the level of the cluster from rising above that of a node that wants to join. It returns an error if it
// has risen already. The caller calls done at the end of the admission, also after a failure.
func (f *featureLevels) reserve(q joinRequest) (done func(), _ error) {
	f.updating.Lock()
	defer f.updating.Unlock()
	f.updateLocked()
	agreed := max(f.agreedLevel(), f.floor())
	if q.Supported < agreed {
		return nil, peer.Refuse("node %q supports feature level %d, and the log of this cluster may contain commands of level %d; "+
			"start it with the version of the members%s", q.NodeID, q.Supported, agreed, inParentheses(f.version))
	}
	q.Level = max(q.Level, agreed) // The node cannot hold a level that the cluster has left.
	n := &newcomer{joinRequest: q, isPending: true}
	f.newcomers[q.NodeID] = n
	return func() {
		f.updating.Lock()
		defer f.updating.Unlock()
		n.isPending = false
	}, nil
}

func inParentheses(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// followDatabase raises the level to that of the database, which rises while a node applies its log after a start.
func (f *featureLevels) followDatabase() {
	if uint32(f.local.UsedLevel()) > f.current.Load() {
		f.update()
	}
}

// update determines the lowest level of all members.
func (f *featureLevels) update() byte {
	f.updating.Lock()
	defer f.updating.Unlock()
	return f.updateLocked()
}

func (f *featureLevels) updateLocked() byte {
	members := f.counted()
	lowest, complete := f.offered(), len(members) > 0
	for _, m := range members {
		level, reported := f.levelOf(m.ID)
		lowest, complete = min(lowest, level), complete && reported
	}
	for id, n := range f.newcomers {
		_, isMember := findMember(members, id)
		if r, ok := f.reports.get(id); !n.isPending && (!isMember || ok && r.DirectoryID == n.DirectoryID) {
			delete(f.newcomers, id)
		} else {
			lowest = min(lowest, n.Level)
		}
	}
	if isLeader := f.group.Status().Leading; isLeader && complete {
		f.observeAgreed(lowest)
	} else if isLeader && len(members) > 0 {
		f.observeAgreed(min(lowest, f.floor())) // see hasQuorumAtFloor
	}
	used := f.local.UsedLevel() // A member below it has stopped, or stops at its next entry.
	f.observeAgreed(used)
	lowest = max(lowest, used)
	if before := f.current.Swap(uint32(lowest)); before != 0 && before != uint32(lowest) {
		f.log.Info("the feature level of the cluster has changed", "level", lowest, "own", f.own)
	}
	return lowest
}

// levelOf returns the level of a member. reported is false if it has not sent a report.
func (f *featureLevels) levelOf(id string) (level byte, reported bool) {
	if id == f.nodeID {
		return f.offered(), true
	}
	if r, ok := f.reports.get(id); ok {
		return r.Level, true
	}
	if level = f.agreedLevel(); level < f.floor() && f.hasQuorumAtFloor() {
		return f.floor(), false
	}
	return max(level, stream.OldestFeatureLevel), false
}

func (f *featureLevels) agreedLevel() byte { return byte(f.agreed.Load()) }

// observeAgreed is called with a level that all members supported at one time.
func (f *featureLevels) observeAgreed(level byte) {
	for {
		before := f.agreed.Load()
		if uint32(level) <= before || f.agreed.CompareAndSwap(before, uint32(level)) {
			return
		}
	}
}

// behind returns the members with a lower level than needs.
func (f *featureLevels) behind(needs byte) (ids []string) {
	for _, m := range f.counted() {
		if level, _ := f.levelOf(m.ID); level < needs {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// loadAgreed reads the agreed level of the last run. Without it, a cluster that restarts without one
// of its members would reject commands that it has accepted before.
func (f *featureLevels) loadAgreed() {
	f.observeAgreed(f.local.UsedLevel())
	f.stored = stream.OldestFeatureLevel
	if b, err := f.stable.Get([]byte(agreedLevelKey)); err == nil && len(b) == 1 {
		f.stored = b[0]
		f.observeAgreed(b[0])
	}
}

// storeAgreed stores the agreed level if it has increased. Only one goroutine may call it.
func (f *featureLevels) storeAgreed() {
	level := f.agreedLevel()
	if level <= f.stored {
		return
	}
	f.stored = level
	if err := f.stable.Set([]byte(agreedLevelKey), []byte{level}); err != nil {
		f.log.Warn("the feature level of the cluster was not stored", "level", level, "err", err)
	}
}
