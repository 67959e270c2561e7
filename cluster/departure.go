package cluster

import (
	"sync"
	"sync/atomic"
	"time"
)

// departure coordinates members that stop at the same time. A node that will stop asks the other
// members whether they stay. A member that has promised to stay does not stop before the other is
// back. If a asks b:
//
//	                            b will not stop     b will stop as well
//	-------------------------   ----------------    ------------------------------
//	a has promised b to stay    (b has not asked)   no; b stops first
//	b has promised a to stay    yes                 yes
//	no promise                  yes                 yes if b has the higher node ID
//
// So two nodes never rely on each other for a quorum.
type departure struct {
	finished atomic.Bool // Drain has handled the leadership

	mu       sync.Mutex      // guards the fields below
	since    time.Time       // when this node began to drain; zero if it did not
	decided  bool            // this node stops now and makes no more promises
	promised map[string]bool // members for which this node stays
}

// begin starts the departure of this node. It returns when the first call was.
func (d *departure) begin() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since.IsZero() {
		d.since = time.Now()
	}
	return d.since
}

func (d *departure) begun() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.since.IsZero()
}

func (d *departure) hasPromised(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.promised[id]
}

// promise reports whether this node, self, stays for the member that has sent a report.
func (d *departure) promise(self string, theirs report) (stays bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := theirs.NodeID
	switch {
	case !theirs.Draining:
		delete(d.promised, id)
		return false
	case d.decided:
		return false
	case d.promised[id]:
		return true
	case theirs.Promised, !d.since.IsZero() && self < id:
		return false
	}
	if d.promised == nil {
		d.promised = map[string]bool{}
	}
	d.promised[id] = true
	return true
}

// decide ends the promises of this node, because it stops now.
func (d *departure) decide() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.decided = true
}
