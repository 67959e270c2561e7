package fsm

import (
	"cmp"
	"maps"

	"mainstem/storage"
	"mainstem/stream"
)

// FindID implements stream.IDView.
func (t *transaction) FindID(key stream.IDKey) (stream.IDRecord, bool) {
	if t.newIDs.lacks(key) {
		return stream.IDRecord{}, false
	}
	r, ok := t.ids[key]
	if !ok {
		var err error
		r, ok, err = t.engine.FindID(key)
		must(err)
	}
	r.At = t.adjust(r.At)
	return r, ok
}

// changeIDs applies the current command's changes of message IDs.
func (t *transaction) changeIDs() {
	for _, c := range t.change.IDs {
		t.ids[c.Key] = c.Record
		t.newIDs.add(c.Key, t.globals.LastAllocated)
	}
	for _, table := range t.change.DroppedIDs {
		maps.DeleteFunc(t.ids, func(key stream.IDKey, _ stream.IDRecord) bool { return key.IDTable == table })
		must(t.batch.DropIDs(table))
	}
}

func (t *transaction) stageIDs() {
	for key, r := range t.ids {
		t.batch.PutID(key, r)
	}
	clear(t.ids)
}

// RemembersIDs reports whether a stream of this replica remembers all these IDs.
func (m *Machine) RemembersIDs(name stream.Name, ids []stream.MessageID) (bool, error) {
	s, err := m.cache.state(name)
	if err != nil || s == nil {
		return false, m.reportCorruption(err)
	}
	view := committedIDs{engine: m.engine, globals: m.engine.Globals()}
	for _, id := range ids {
		if !s.RemembersID(&view, id.Digest, view.globals.Now) || view.err != nil {
			return false, m.reportCorruption(view.err)
		}
	}
	return true, nil
}

// committedIDs is the stream.IDView of a reader. It keeps the first error.
type committedIDs struct {
	engine  *storage.Engine
	globals storage.Globals
	err     error
}

func (c *committedIDs) FindID(key stream.IDKey) (stream.IDRecord, bool) {
	r, ok, err := c.engine.FindID(key)
	r.At, c.err = c.globals.ClockRepairs.Adjust(r.At, c.globals.Now), cmp.Or(c.err, err)
	return r, ok
}

func (c *committedIDs) FeatureLevel() byte { return c.globals.Level }
