package stream

import (
	"fmt"
)

// A change of these values requires a new feature level.
const (
	// A Compact command ends after the append or the row that reaches one of these limits.
	compactBytesMax    = 1 << 20
	compactMessagesMax = 4096
	// compactDelayMax limits the time until the next command, so that changed settings take effect.
	compactDelayMax Time = 60 * 60 * 1000
)

// compact executes one bounded step of compaction and schedules the next one. A step either
// cleans or adds rows, because the view does not include the changes of the current command.
func (d *decision) compact(cmd Compact) (Outcome, *Rejection) {
	if s := d.unexpired(cmd.Name); s != nil && s.HasUninherited() && d.view.FeatureLevel() >= ClearingFeatureLevel {
		d.clear(ClearUnreadable{Name: cmd.Name})
		return Outcome{}, nil
	}
	current, rej := d.existing(cmd.Name)
	if rej != nil || !current.IsCompacted() {
		return Outcome{}, rej
	}
	s := *current
	c := s.editCompaction()
	canAdd := c.End < s.End && d.appendContaining(&s, c.End).At+cmd.MinAge <= d.now
	canClean := c.RetentionStart != 0 && c.RetentionStart+cmd.DeleteRetention <= d.now
	if canAdd && canClean { // Adding and cleaning alternate, so that both make progress.
		c.Turns++
		canClean = c.Turns%2 == 0
	}
	if canClean {
		cleanRows(d.view, d.change, c, d.now-cmd.DeleteRetention, false)
	} else {
		d.addRows(&s, d.now-cmd.MinAge)
		s.Earliest = c.End
	}
	d.freeAndClear(&s)
	if !d.isBounded() && current.Compaction.HiddenBytes == 0 { // Earlier levels do not store it.
		c.HiddenBytes = 0
	}
	c.DueAt = 0
	if c.End < s.End {
		d.scheduleCompact(c, d.appendContaining(&s, c.End).At+cmd.MinAge)
	}
	if c.RetentionStart != 0 {
		d.scheduleCompact(c, c.RetentionStart+cmd.DeleteRetention)
	}
	d.put(cmd.Name, s)
	return Outcome{Next: s.Tail(), Closed: s.Closed}, nil
}

// scheduleCompact makes the next Compact command due at the given time or earlier.
func (d *decision) scheduleCompact(c *Compaction, at Time) {
	if at = max(min(at, d.now+compactDelayMax), 1); c.DueAt == 0 || at < c.DueAt {
		c.DueAt = at
	}
}

// addRows converts the next appends to rows, except those that were written after cutoff.
func (d *decision) addRows(s *State, cutoff Time) {
	c := s.Compaction
	rows, ids, end := d.nextMessages(s, cutoff)
	last := make(map[RowID]int, len(ids))
	for i, id := range ids {
		last[id] = i
	}
	for i, row := range rows {
		if last[ids[i]] != i {
			continue
		}
		if previous, ok := d.view.FindRow(c.Owner, ids[i]); ok {
			d.change.removeOrHideRow(c, previous, ids[i])
		}
		d.change.Rows = append(d.change.Rows, RowChange{AddRow, c.Owner, ids[i], row})
		c.Bytes += uint64(len(row.Message))
		if row.IsDelete && c.RetentionStart == 0 {
			c.CleanFrom, c.RetentionStart = row.Pos, row.CompactedAt
		}
	}
	c.ForkRecordBytes += min(end, s.RetainedForForks.To) - min(c.End, s.RetainedForForks.To)
	c.End = end
}

// nextMessages returns the messages for one step, their IDs, and the position after them.
func (d *decision) nextMessages(s *State, cutoff Time) (rows []Row, ids []RowID, end uint64) {
	start := s.Compaction.End
	var appends []StoredAppend
	for end = start; end < s.End && end-start < compactBytesMax && len(rows) < compactMessagesMax; {
		if len(appends) == 0 {
			appends = d.view.AppendsFrom(s.Incarnation, end)
		}
		if len(appends) == 0 {
			panic(fmt.Sprintf("stream: no append of incarnation %d at %d to compact", s.Incarnation, end))
		}
		a := appends[0]
		if appends = appends[1:]; a.At > cutoff {
			break
		}
		row := Row{Pos: end, AppendEnd: end + uint64(len(a.Data)), CompactedAt: max(d.now, 1)}
		for _, n := range a.Messages {
			change, _ := parseStateChange(a.Data[:n]) // The message was checked when it was appended.
			row.Message, row.IsDelete, a.Data = a.Data[:n], change.isDelete, a.Data[n:]
			rows, ids = append(rows, row), append(ids, change.id())
			row.Pos += uint64(n)
		}
		end = row.AppendEnd
	}
	return rows, ids, end
}

// cleanRows removes the delete messages that were compacted up to cutoff, and the hidden rows that
// no fork reads. With all, it also removes the current rows. It reports whether it has reached the last row.
func cleanRows(v View, change *Change, c *Compaction, cutoff Time, all bool) (done bool) {
	count, size := 0, 0
	for row := range v.Rows(c.Owner, c.CleanFrom) {
		c.CleanFrom = row.Pos
		switch {
		case count >= compactMessagesMax || size >= compactBytesMax:
			return false
		case row.HiddenFrom != 0:
			if row.Pos >= c.ForksEnd {
				c.Bytes -= uint64(len(row.Message))
				c.HiddenBytes -= min(c.HiddenBytes, uint64(len(row.Message)))
				change.Rows = append(change.Rows, RowChange{RemoveHiddenRow, c.Owner, RowID{}, Row{Pos: row.Pos}})
			}
		case !all && row.IsDelete && row.CompactedAt > cutoff:
			c.RetentionStart = row.CompactedAt
			return false
		case all || row.IsDelete:
			message, _ := parseStateChange(row.Message)
			change.removeOrHideRow(c, row.Range(), message.id())
			c.DeletesRemovedTo = row.AppendEnd
		}
		count, size = count+1, size+len(row.Message)
	}
	c.RetentionStart = 0
	return true
}

// removeOrHideRow removes a current row, or hides it if forks can read it.
func (c *Change) removeOrHideRow(compaction *Compaction, at Range, id RowID) {
	change := RowChange{RemoveRow, compaction.Owner, id, Row{Pos: at.From}}
	if at.From < compaction.ForksEnd {
		change.Action, change.Row.HiddenFrom = HideRow, compaction.End+1 // Existing forks still see it.
		compaction.HiddenBytes += at.To - at.From
	} else {
		compaction.Bytes -= at.To - at.From
	}
	c.Rows = append(c.Rows, change)
}
