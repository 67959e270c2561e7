package stream

// append implements §5.2, §5.2.1 and §5.3. It checks in this order: incarnation, IDs, closed, content type,
// messages, producer, tags, Stream-Seq, lease, checkpoint, labels, limits. A repeated append of a producer
// succeeds although the tail has moved, because its tags were true when the append was accepted.
func (d *decision) append(c Append) (Outcome, *Rejection) {
	s, rej := d.existing(c.Name)
	if rej != nil {
		return Outcome{}, rej
	}
	if d.isReplaced(c.If, s) {
		return Outcome{}, &Rejection{Code: Replaced}
	}
	if len(c.IDs) > 0 {
		return d.appendWithIDs(c, s)
	}
	return d.appendTo(c, s)
}

// appendWithIDs appends the messages whose IDs are new. If there are none, it only renews the TTL and the lease.
func (d *decision) appendWithIDs(c Append, s *State) (Outcome, *Rejection) {
	if rej := c.CheckIDs(); rej != nil {
		return Outcome{}, rej
	}
	duplicates := d.removeDuplicates(&c, s)
	if len(c.IDs) == 0 {
		d.renewTTL(c.Name, s)
		d.renewLease(c.Name)
		return Outcome{Next: s.Tail(), NextIndex: s.NextIndex, Closed: s.Closed, Duplicate: true, DuplicateIDs: duplicates}, nil
	}
	out, rej := d.appendTo(c, s)
	if rej == nil {
		out.DuplicateIDs = duplicates
	}
	return out, rej
}

// appendTo continues append after the check of the IDs.
func (d *decision) appendTo(c Append, s *State) (_ Outcome, rej *Rejection) {
	if c.Checkpoint != "" && c.Body.Empty() {
		return Outcome{}, checkpointWithoutData()
	}
	if c.IsHeartbeat() {
		return d.heartbeat(c, *s)
	}
	if s.Closed {
		return d.appendToClosed(c, s)
	}
	if !c.Body.Empty() && !c.ContentType.SameMediaType(s.ContentType) {
		return Outcome{}, &Rejection{Code: ContentTypeMismatch}
	}
	if s.IsCompacted() { // Only its rules read the messages.
		c.Body = c.Body.unpacked()
	}
	if rej := s.checkMessages(c.Body); rej != nil {
		return Outcome{}, rej
	}
	isNewProducer := false
	if c.Producer != nil {
		last, known := d.view.Producer(s.Incarnation, c.Producer.ID)
		duplicate, rej := c.Producer.check(last, known)
		if rej != nil {
			return Outcome{}, rej
		}
		if duplicate {
			d.renewTTL(c.Name, s)
			d.renewLease(c.Name)
			return Outcome{Next: s.Tail(), NextIndex: s.NextIndex, Duplicate: true, Producer: &last}, nil
		}
		isNewProducer = !known
	}
	if rej := c.CheckExpectations(s); rej != nil {
		return Outcome{}, rej
	}
	next := *s
	if next.Lease, rej = requestedLease(s, c.Lease); rej != nil {
		return Outcome{}, rej
	}
	if rej := next.setCheckpoint(c.Checkpoint, s.End, c.Body); rej != nil {
		return Outcome{}, rej
	}
	if rej := next.changeLabels(c.Labels); rej != nil {
		return Outcome{}, rej
	}
	if rej := d.checkSize(&c, s, &next, isNewProducer); rej != nil {
		d.renewLease(c.Name) // The writer is alive.
		return Outcome{}, rej
	}
	return d.accept(c, next, isNewProducer), nil
}

// CheckExpectations evaluates the preconditions and the Stream-Seq of an append.
func (c *Append) CheckExpectations(s *State) *Rejection {
	switch rej := c.If.checkState(s); {
	case rej != nil:
		return rej
	case c.IfMatch != nil && !s.isTail(*c.IfMatch):
		return &Rejection{Code: TailMoved, Next: s.Tail()}
	case c.Seq != "" && c.Seq <= s.Seq:
		return &Rejection{Code: SeqConflict}
	}
	return nil
}

// checkSize rejects an append for which the stream or the store has no room. next has the lease and the
// labels after the append.
func (d *decision) checkSize(c *Append, s, next *State, isNewProducer bool) *Rejection {
	n := c.Body.Len()
	if s.End+n > offsetMax {
		return &Rejection{Code: StreamTooLong}
	}
	limit := d.view.Limits().StreamBytes
	rej := d.checkStream(s, n, limit)
	if rej != nil && c.OnlyDeletesRows(s) {
		rej = d.checkStream(s, n, limit+min(limit, offsetMax))
	}
	if rej != nil {
		return rej
	}
	return d.checkGrowth(c, s, next, isNewProducer)
}

// accept executes an append that has passed all checks.
func (d *decision) accept(c Append, s State, isNewProducer bool) Outcome {
	if len(c.IDs) > 0 {
		d.rememberIDs(&s, c.IDs)
	}
	if !c.Body.Empty() {
		d.write(&s, StoredAppend{Data: c.Body.Data, Messages: c.Body.Messages, At: d.now, Packed: c.Body.Packed})
	}
	if c.Seq != "" {
		s.Seq = c.Seq
	}
	if c.Close {
		s.Closed, s.ClosedBy, s.CloseReason = true, c.Producer, d.recordedReasonOfAppend(&c, s.Lease)
		s.Lease = s.Lease.ended()
		s.applyTTLAfterClose()
	}
	s.renewDeadline(d.now)
	d.put(c.Name, s)
	out := Outcome{Next: s.Tail(), NextIndex: s.NextIndex, Closed: s.Closed}
	if p := c.Producer; p != nil {
		next := ProducerState{Epoch: p.Epoch, LastSeq: p.Seq}
		d.change.Producers = append(d.change.Producers, ProducerChange{s.Incarnation, p.ID, next, isNewProducer})
		out.Producer = &next
	}
	return out
}

// appendToClosed handles requests for a closed stream (§5.3). Two of them succeed: a second close
// without a body, and a repetition of the request that closed the stream.
func (d *decision) appendToClosed(c Append, s *State) (Outcome, *Rejection) {
	out := Outcome{Next: s.Tail(), NextIndex: s.NextIndex, Closed: true, Duplicate: true}
	if c.Producer != nil && s.ClosedBy != nil && *c.Producer == *s.ClosedBy {
		out.Producer = &ProducerState{Epoch: c.Producer.Epoch, LastSeq: c.Producer.Seq}
		d.renewTTL(c.Name, s)
		return out, nil
	}
	if c.Producer == nil && c.Close && c.Body.Empty() {
		d.renewTTL(c.Name, s)
		return out, nil
	}
	return Outcome{}, &Rejection{Code: Closed, Next: s.Tail()}
}

// renewTTL renews the TTL of a stream for a request that changes nothing else.
func (d *decision) renewTTL(name Name, s *State) {
	next := *s
	next.renewDeadline(d.now)
	if next.Deadline != s.Deadline {
		d.put(name, next)
	}
}

// write adds an append at the end of s.
func (d *decision) write(s *State, a StoredAppend) {
	d.aliasAfterBranch(s)
	a.Index, s.NextIndex = s.NextIndex, s.NextIndex.Add(a.MessageCount())
	d.change.Writes = append(d.change.Writes, Write{s.Incarnation, s.End, a})
	if s.IsCompacted() && s.Earliest == s.End { // No earlier append waits for compaction.
		d.scheduleCompact(s.editCompaction(), d.now)
	}
	s.End += a.Len()
	d.scheduleTrim(s)
}
