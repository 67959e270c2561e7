package fsm

import "mainstem/stream"

// requestPurge executes a stream.Purge.
func (t *transaction) requestPurge() stream.Result {
	purges, p := t.readPurges(), stream.PurgeState{ID: t.tier.index, At: t.globals.Now}
	if t.tier.state.Owner == "" {
		p.TierIndex = p.ID
	}
	if n := len(purges); n == 0 || purges[n-1].ID != p.ID { // The purges of one entry are the same one.
		t.batch.PutPurges(append(purges[max(0, n+1-stream.PurgesMax):], p))
	}
	return stream.Result{Outcome: stream.Outcome{Session: p.ID}}
}

// advancePurge executes a stream.AdvancePurge.
func (t *transaction) advancePurge(c stream.AdvancePurge) stream.Result {
	purges := t.readPurges()
	if len(purges) == 0 || c.ID < purges[0].ID || !c.IsComplete && !t.reclaimAll() {
		return stream.Result{}
	}
	for i := range purges {
		switch p := &purges[i]; {
		case p.ID > c.ID || p.TierIndex != 0:
		case c.IsComplete:
			p.TierIndex = t.tier.index
		case p.MarkedIndex == 0:
			p.MarkedIndex, p.MarkedAt = t.tier.index, t.globals.Now
		}
	}
	t.batch.PutPurges(purges)
	return stream.Result{}
}

// reclaimAll executes one stream.ReclaimExtents, and reports whether no freed range remains.
func (t *transaction) reclaimAll() bool {
	t.tier.execute(t, t.globals.Now, stream.ReclaimExtents{})
	queue, err := t.batch.Tier().Freed(1)
	must(err)
	return len(queue) == 0
}

func (t *transaction) readPurges() []stream.PurgeState {
	t.batch.Index()
	purges, err := t.batch.Tier().Purges()
	must(err)
	return purges
}

// DropCaches removes all data of streams from the caches, because some of it can be deleted.
func (m *Machine) DropCaches() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	m.cache.reset()
	m.chunks.clear()
}
