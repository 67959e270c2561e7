package tier

import (
	"cmp"
	"context"
	"errors"
	"math"

	"mainstem/stream"
)

var errDiskLow = errors.New("the leader is low on disk space, so archived data does not return to the nodes; " +
	"add space, delete streams, or run `mainstem tier resume`")

// recall brings all extents back. It begins at the end of each incarnation, because the scanner
// continues after the last extent if the tier is turned on again.
func (r *replica) recall(ctx context.Context) (damage error) {
	for before := (stream.Offset{Incarnation: math.MaxUint64}); ctx.Err() == nil; {
		e, ok, err := r.tables.LastExtent(before)
		if err != nil || !ok {
			return cmp.Or(err, damage)
		}
		before = stream.Offset{Incarnation: e.Incarnation, Pos: e.To}
		if err := r.recallExtent(ctx, e); errors.Is(err, ErrDamaged) {
			damage, before.Pos = err, 0 // The other streams continue.
		} else if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (r *replica) recallExtent(ctx context.Context, e stream.Extent) error {
	if r.cluster.DiskIsLow() {
		return errDiskLow
	}
	data, _, err := r.readCurrent(ctx, e.Span)
	if errors.Is(err, errMoved) {
		return nil
	} else if err != nil {
		return err
	}
	used := false // Erased data must not enter the log again.
	if err := r.tables.Records(e.Span, func(stream.Record) bool { used = true; return false }); err != nil || !used {
		return err
	}
	_, err = r.submit(ctx, stream.RecallExtent{Span: e.Span, Data: data})
	return err
}

// dropClaim removes the orphans, the claim and the marker.
func (r *replica) dropClaim(ctx context.Context, s stream.TierState) error {
	var failure error
	err := r.eachOrphan(ctx, s, func(name string) error {
		failure = cmp.Or(failure, r.store.Delete(ctx, name))
		return nil
	})
	if err = errors.Join(err, failure); err != nil {
		return err
	}
	if _, err := r.submit(ctx, stream.DropClaim{Token: s.Token}); err != nil {
		return err
	}
	return r.store.Delete(ctx, MarkerName(s.Owner, s.Token))
}

// loadRecalled returns the start of a span whose extent was recalled during a read.
func (r *replica) loadRecalled(s stream.Span) (data []byte, err error) {
	err = r.engine.Records(s.Incarnation, s.From, func(start uint64, value []byte) bool {
		record, err := stream.ParseRecord(start, value)
		if err != nil || record.IsArchived() || start > s.From || record.End() <= s.From {
			return false
		}
		end := min(record.End(), s.To)
		data, s.From = append(data, record.Slice(s.From, end)...), end
		return end < s.To
	})
	if err == nil && len(data) == 0 {
		err = errMoved
	}
	return data, err
}
