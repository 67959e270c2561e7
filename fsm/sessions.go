package fsm

import (
	"fmt"

	"mainstem/storage"
	"mainstem/stream"
)

// sessionSlots is the number of slots in which a session stores results. A node has at most two
// batches in flight.
const sessionSlots = 4

// sessions stores the results of recent batches for each session, so that a repeated batch is
// answered and not applied again. It is part of the replicated state and is written in the same
// commit as the batch.
//
// Usually, a batch writes one key: the slot for its sequence number, with the results and the
// updated session. If the slot contains results that the node may still request, the session and
// the results are written to keys of their own.
type sessions struct {
	byID    map[uint64]stream.Session
	results map[uint64]map[uint64]batchResults // by session and sequence
	buf     []byte
}

type batchResults struct {
	results []stream.Result
	ownKey  bool // stored under a key of its own, not in a slot
}

func loadSessions(engine *storage.Engine) (*sessions, error) {
	s := &sessions{byID: map[uint64]stream.Session{}, results: map[uint64]map[uint64]batchResults{}}
	if err := engine.EachSession(sessionLoader{s}); err != nil {
		return nil, err
	}
	for id, bySequence := range s.results { // slots keep outdated results until they are overwritten
		for sequence, o := range bySequence {
			if !o.ownKey && sequence < s.byID[id].AnsweredBelow {
				delete(bySequence, sequence)
			}
		}
	}
	return s, nil
}

// sessionLoader fills sessions from the database.
type sessionLoader struct{ *sessions }

func (l sessionLoader) Session(id uint64, encoded []byte) error {
	session, err := stream.DecodeSession(encoded)
	l.byID[id], l.results[id] = session, map[uint64]batchResults{}
	return err
}

func (l sessionLoader) Slot(id uint64, encoded []byte) error {
	fromSlot, sequence, results, err := stream.DecodeSlot(encoded)
	if err != nil {
		return err
	}
	session := l.byID[id]
	session.Update(max(session.UsedAt, fromSlot.UsedAt), fromSlot.AnsweredBelow)
	l.byID[id] = session
	return l.put(id, sequence, batchResults{results: results})
}

func (l sessionLoader) Results(id, sequence uint64, encoded []byte) error {
	results, err := stream.DecodeResults(encoded)
	if err != nil {
		return err
	}
	return l.put(id, sequence, batchResults{results: results, ownKey: true})
}

func (l sessionLoader) put(id, sequence uint64, o batchResults) error {
	if l.results[id] == nil {
		return fmt.Errorf("%w: results of batch %d belong to session %d, which does not exist",
			storage.ErrCorrupt, sequence, id)
	}
	l.results[id][sequence] = o
	return nil
}

// status returns the status of a batch, and its stored results if it was applied before.
func (s *sessions) status(h stream.EnvelopeHeader) (stream.BatchStatus, []stream.Result) {
	if h.Session == 0 {
		return stream.BatchNew, nil
	}
	session, known := s.byID[h.Session]
	if !known {
		return stream.BatchUnknown, nil
	}
	o, exists := s.results[h.Session][h.Sequence]
	return session.Status(h.Sequence, exists), o.results
}

// open adds a session and removes those that it replaces.
func (s *sessions) open(id uint64, now stream.Time, b *storage.Batch) {
	for _, old := range stream.SessionsToEvict(s.byID, now) {
		delete(s.byID, old)
		delete(s.results, old)
		b.DropSession(old)
	}
	session := stream.Session{UsedAt: now}
	s.byID[id], s.results[id] = session, map[uint64]batchResults{}
	b.PutSession(id, stream.AppendSession(nil, session))
}

// limitLastUse limits the time of last use of all sessions. It replaces their slots, because loadSessions
// takes the latest time that it finds.
func (s *sessions) limitLastUse(now stream.Time, b *storage.Batch) {
	for id, session := range s.byID {
		session.UsedAt = min(session.UsedAt, now)
		s.byID[id] = session
		b.DropSession(id)
		b.PutSession(id, stream.AppendSession(nil, session))
		for sequence, o := range s.results[id] {
			s.results[id][sequence] = batchResults{o.results, true}
			b.PutResults(id, sequence, stream.AppendResults(nil, o.results))
		}
	}
}

// store stores the results of a new batch and removes results that the node no longer needs.
func (s *sessions) store(
	h stream.EnvelopeHeader, now stream.Time, results []stream.Result, b *storage.Batch,
) {
	session, exists := s.byID[h.Session]
	if !exists { // no session, or the batch itself replaced it
		return
	}
	session.Update(now, h.AnsweredBelow)
	s.byID[h.Session] = session
	bySequence := s.results[h.Session]
	ownKey := h.Sequence < session.AnsweredBelow // loadSessions ignores such results in slots
	if h.FeatureLevel == stream.ConvertedFeatureLevel {
		results, ownKey = nil, true // as in a converted database; no node waits for these results
	}
	for sequence, o := range bySequence {
		switch {
		case sequence < session.AnsweredBelow:
			delete(bySequence, sequence)
			if o.ownKey {
				b.DeleteResults(h.Session, sequence)
			}
		case !o.ownKey && sequence%sessionSlots == h.Sequence%sessionSlots:
			ownKey = true
		}
	}
	bySequence[h.Sequence] = batchResults{results, ownKey}
	if ownKey {
		b.PutSession(h.Session, stream.AppendSession(nil, session))
		b.PutResults(h.Session, h.Sequence, stream.AppendResults(nil, results))
		return
	}
	s.buf = stream.AppendSlot(s.buf[:0], session, h.Sequence, results)
	b.PutSlot(h.Session, byte(h.Sequence%sessionSlots), s.buf)
}
