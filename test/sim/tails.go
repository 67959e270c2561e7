package sim

import (
	"errors"
	"fmt"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

// compareTails compares three ways to the tail of each stream: the verified note that commands use, the unverified note
// of a listing, and a scan of the records. Nothing may be applied meanwhile.
func compareTails(e *storage.Engine) error {
	if e.IsDiscarded() {
		return nil
	}
	var wrong error
	err := e.EachStream("", "", func(name stream.Name, listed *stream.State) bool {
		wrong = compareTail(e, name, listed)
		return wrong == nil
	})
	return errors.Join(err, wrong)
}

func compareTail(e *storage.Engine, name stream.Name, listed *stream.State) error {
	s, err := e.Stream(name)
	if err != nil {
		return err
	}
	scanned := max(s.OwnStart, s.Earliest)
	err = e.ReadHeaders(func(h storage.Headers) error {
		return h.Each(s.Incarnation, 0, func(r *stream.Record) bool {
			scanned = max(scanned, r.End())
			return true
		})
	})
	if err == nil && (s.End != scanned || s.End != listed.End || s.NextIndex != listed.NextIndex || s.Deadline != listed.Deadline) {
		err = fmt.Errorf("the records of %s end at %d, but commands see %+v, and listings %+v", name, scanned, s, listed)
	}
	return err
}

// checkTails fails the test if Options.ChecksTails is set, and compareTails finds a difference.
func (p parts) checkTails(e *storage.Engine, when string) {
	if !p.opts.ChecksTails {
		return
	}
	if err := compareTails(e); err != nil {
		p.fatal(fmt.Errorf("%s: %w", when, err))
	}
}

// checkCaches is checkTails for the caches and filters of the state machine.
func (p parts) checkCaches(m *fsm.Machine) {
	if !p.opts.ChecksTails {
		return
	}
	checked, err := m.CheckCaches()
	p.checkedStates.Add(int64(checked.States))
	p.checkedIDs.Add(int64(checked.IDs))
	if p.checkedAppends.Add(int64(checked.Appends)); err != nil {
		p.fatal(err)
	}
}
