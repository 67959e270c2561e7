package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"mainstem/stream"
)

var errCopied = errors.New("two copies of the data directories have used this object store")

const (
	copyGuide  = `see "Copies of a data directory" in the guide to tiered storage`
	copyRemedy = "stop one copy, and " + copyGuide
)

// ReceiptName returns the name of the receipt of an object. The leader writes it after the object has
// entered the table, and deletes it before the object leaves the table. It distinguishes an object that
// a copy of this cluster uses from an interrupted upload.
func ReceiptName(owner string, id stream.ObjectID) string {
	return fmt.Sprintf("%s/receipts/%016x-%016x", owner, id.Epoch, id.Sequence)
}

// parseID returns the ID in the name of an object or a receipt. The caller checks the rest of the name.
func parseID(name string) (id stream.ObjectID) {
	_, _ = fmt.Sscanf(name[strings.LastIndexByte(name, '/')+1:], "%16x-%16x", &id.Epoch, &id.Sequence)
	return id
}

func (r *replica) putReceipt(ctx context.Context, owner string, id stream.ObjectID) error {
	name := ReceiptName(owner, id)
	return r.store.Put(ctx, name, []byte(name))
}

// checkReceipts returns the objects of the table that have a receipt. The error wraps errCopied if
// another object has one.
func (r *replica) checkReceipts(ctx context.Context, s stream.TierState) (map[stream.ObjectID]bool, error) {
	if err := r.checkMarker(ctx, s); err != nil {
		return nil, err
	}
	known := map[stream.ObjectID]bool{}
	var conflict error
	err := r.store.Walk(ctx, s.Owner+"/receipts", func(name string) (err error) {
		id := parseID(name)
		if conflict != nil || name != ReceiptName(s.Owner, id) {
			return nil
		}
		if _, known[id], err = r.tables.Object(id); err != nil || known[id] {
			return err
		}
		// The collector can have deleted the receipt and forgotten the object since the listing.
		if _, err = readRange(ctx, r.store, name, 0, 1); errors.Is(err, ErrDamaged) {
			return nil
		} else if err != nil {
			return err
		}
		if _, err = readRange(ctx, r.store, ObjectName(s.Owner, id), 0, 1); errors.Is(err, ErrDamaged) {
			_ = r.store.Delete(ctx, name) // It has arrived after the deletion of its object, and has no effect.
			return nil
		} else if err == nil {
			conflict = fmt.Errorf("%w: this cluster has not written %s, so it uploads and deletes nothing; %s",
				errCopied, name, copyRemedy)
		}
		return err
	})
	if err == nil {
		r.conflict.set(conflict)
	}
	return known, errors.Join(err, conflict)
}

// copyProblem returns an error if this leader has found a copy or the original of its cluster.
func (r *replica) copyProblem() error { return cmp.Or(r.conflict.get(), r.foreignLeader.get()) }

// completeReceipts writes the receipts that are missing after a crash or a move to another store.
func (r *replica) completeReceipts(ctx context.Context, owner string, known map[stream.ObjectID]bool) error {
	return r.eachObject(ctx, func(o stream.Object) error {
		if known[o.ID] || o.Owner != owner || o.IsReleased() {
			return nil
		}
		return r.putReceipt(ctx, owner, o.ID)
	})
}
