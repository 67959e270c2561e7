package fsm

import (
	"mainstem/stream"
)

func (t *tierTables) setMode(mode stream.TierMode) {
	if mode == t.state.Mode {
		return
	}
	if mode == stream.TierOn && t.state.Owner != "" { // The nodes can now use different copies of the store.
		mode = stream.TierResuming
	}
	t.state.Mode = mode
	t.beginEpoch()
}

func (t *tierTables) recall(c stream.RecallExtent) *stream.Rejection {
	e, ok := t.firstExtent(c.Span)
	if !ok {
		return nil
	}
	if t.state.Mode != stream.TierOff || e.Span != c.Span || e.Checksum != stream.ExtentChecksum(0, c.Data) {
		return &stream.Rejection{Code: stream.TierRefused}
	}
	var starts []uint64
	var values [][]byte
	must(t.batch.Tier().Records(e.Span, func(r stream.Record) bool {
		starts, values = append(starts, r.Start), append(values, r.WithData(c.Data[r.Start-e.From:r.End()-e.From]))
		return true
	}))
	for i, start := range starts {
		t.batch.PutRecord(e.Incarnation, start, values[i])
	}
	t.batch.DeleteExtent(e)
	t.shrinkObject(e, true) // A later erase does not find this copy of the data.
	t.state.ArchivedBytes -= e.UsedBytes
	t.state.RecalledIndex = t.index
	return nil
}

func (t *tierTables) dropClaim(token string) *stream.Rejection {
	if t.state.Mode != stream.TierOff || t.state.Objects > 0 || t.state.Token != token {
		return &stream.Rejection{Code: stream.TierRefused}
	}
	t.state.Owner, t.state.Token = "", ""
	t.deleteHolds()
	return nil
}

// withRecalledData calls fn with a committed record, including the data that the batch has recalled.
func (t *tierTables) withRecalledData(incarnation uint64, r *stream.Record, fn func(*stream.Record)) {
	found := false
	if r.IsArchived() && t.state.RecalledIndex != 0 {
		s := stream.Span{Incarnation: incarnation, From: r.Start, To: r.End()}
		must(t.batch.Tier().Records(s, func(current stream.Record) bool {
			found = true
			fn(&current)
			return false
		}))
	}
	if !found {
		fn(r)
	}
}
