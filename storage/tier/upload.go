package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"mainstem/stream"
)

// uploader writes objects, one at a time, while its node is the leader.
type uploader struct {
	*replica
	last       stream.ObjectID // of the last upload; zero if the next one needs a new epoch
	scanner    scanner
	scanAt     time.Time // the scanner pauses until this time
	rewrites   rewrites
	unreadable unreadable
	checked    bool // the receipts were checked in this term
	// buffer holds the selected data until the object is encoded, and then the object that is read back.
	buffer []byte
}

// step writes at most one new object and rewrites at most one.
func (u *uploader) step(ctx context.Context) (pause time.Duration, err error) {
	s, err := u.tables.State()
	if err != nil {
		return 0, err
	}
	switch id := u.cluster.Membership().ClusterID; {
	case id == "":
		return pollInterval, nil
	case s.NeedsClaim(id):
		u.last = stream.ObjectID{}
		if err = u.claim(ctx, s, id); errors.Is(err, errIncomplete) {
			return u.cfg.upkeepInterval(), err // Each attempt lists all objects.
		}
		return pollInterval, err
	case s.Mode == stream.TierOff:
		return pollInterval, u.recall(ctx)
	case s.Mode == stream.TierPaused:
		return pollInterval, nil
	case u.last.Epoch == 0:
		out, err := u.submit(ctx, stream.BeginUploads{LocalBytes: u.cfg.LocalBytes})
		// A copy of this cluster gets the same epoch, and must not use the same names.
		u.last = stream.ObjectID{Epoch: out.Session, Sequence: rand.Uint64N(1 << 52)}
		return pollInterval, err
	}
	if !u.checked || u.conflict.get() != nil {
		if _, err := u.checkReceipts(ctx, s); errors.Is(err, errCopied) {
			return u.cfg.upkeepInterval(), err
		} else if err != nil {
			return 0, err
		}
		u.checked = true
	}
	u.tryToMarkPurges(ctx)
	return u.write(ctx, s)
}

// write rewrites first, so that a failure to archive does not prevent an erase. All members must have
// confirmed the marker. A majority is sufficient to rewrite an object that can contain erased data.
func (u *uploader) write(ctx context.Context, s stream.TierState) (pause time.Duration, err error) {
	nodes, err := u.unconfirmed(s)
	if err == nil && 2*len(nodes) < len(u.cluster.Membership().Voters) {
		err = u.rewriteNext(ctx, s, len(nodes) > 0)
	}
	switch {
	case err != nil || len(nodes) > 0:
		return 0, cmp.Or(err, fmt.Errorf("the members %v have not found the marker in the object store; "+
			"set tier.url to the same bucket or shared folder on all nodes", nodes))
	case u.last.Epoch == 0: // The upload of the rewrite has failed.
		return 0, nil
	case u.prepareScan(u.localBytes(s)):
		return u.archive(ctx, s)
	case u.rewrites.isReady(), len(u.unreadable.queue) > 0 && time.Now().After(u.rewrites.retryAt):
		return 0, nil
	}
	return pollInterval, nil
}

// prepareScan reports whether the scanner must continue. Compacted streams stay local. The other streams
// keep at least half of the limit, because each append would otherwise become a tiny object.
func (u *uploader) prepareScan(localBytes uint64) bool {
	switch {
	case localBytes <= u.cfg.LocalBytes || time.Now().Before(u.scanAt):
		return false
	case localBytes > u.scanner.compacted+u.cfg.LocalBytes/2:
		return true
	case time.Since(u.scanAt) < u.cfg.upkeepInterval():
		return false
	}
	u.scanner = scanner{} // A first pass measures the compacted streams again and selects nothing.
	return true
}

// archive uploads the next object. It returns a pause if clients append and the disk has enough space.
func (u *uploader) archive(ctx context.Context, s stream.TierState) (pause time.Duration, err error) {
	began, stored := time.Now(), u.engine.Globals().Stored
	// The last record can exceed the size of an object.
	u.buffer = slices.Grow(u.buffer[:0], int(min(uint64(u.cfg.ObjectBytes+extentBytes), u.localBytes(s))))
	advanced := u.scanner
	selected := selection{data: u.buffer, bytesLeft: u.cfg.ObjectBytes, extentBytes: u.cfg.ExtentBytes}
	scanPause, err := advanced.next(ctx, u.replica, &selected)
	if err != nil {
		return 0, err
	}
	reading := time.Since(began)
	if err := u.upload(ctx, s, selected.parts, stream.ObjectID{}); err != nil {
		return 0, err
	}
	u.scanner, u.scanAt = advanced, time.Now().Add(scanPause)
	if u.engine.Globals().Stored <= stored || u.cluster.DiskIsLow() {
		return 0, nil
	}
	return pauseForAppends(reading, time.Since(began)), nil
}

// pauseForAppends returns the pause that limits the reading of local data to an eighth of the time. Each
// replica reads the same data again when it records the object, and appends wait meanwhile.
func pauseForAppends(reading, total time.Duration) time.Duration {
	return min(max(8*reading-total, 0), pollInterval)
}

// upload writes, verifies and records an object. After an error in or after the write, u.last is zero,
// so the next step begins an epoch. The object is then either recorded or an orphan. upload
// overwrites u.buffer, which can contain the data of the parts.
func (u *uploader) upload(ctx context.Context, s stream.TierState, parts []Part, replaces stream.ObjectID) error {
	if len(parts) == 0 {
		return nil
	}
	content, err := encodeObject(parts)
	if err != nil {
		return err
	}
	id := stream.ObjectID{Epoch: u.last.Epoch, Sequence: u.last.Sequence + 1}
	cmd := stream.RecordObject{ID: id, Replaces: replaces, Bytes: uint64(len(content))}
	for _, p := range parts {
		cmd.Extents = append(cmd.Extents, stream.UploadedExtent{Name: p.Name, Span: p.Span, Checksum: p.Checksum})
	}
	// The first check keeps objects out of a wrong store. The second one detects a change meanwhile.
	if err := u.checkMarker(ctx, s); err != nil {
		return err
	}
	u.last = stream.ObjectID{}
	if err := u.putVerified(ctx, ObjectName(s.Owner, id), content, splitOf(parts)); err != nil {
		return err
	}
	if err := u.checkMarker(ctx, s); err != nil {
		return err
	}
	if _, err := u.submit(ctx, cmd); err != nil {
		return err
	}
	if err := u.putReceipt(ctx, s.Owner, id); err != nil {
		return err // The collector writes the receipt in the next epoch.
	}
	u.last = id
	return nil
}

// splitOf returns a position inside the object at which readers begin or end a request: the start
// of the last extent, or the end of the only one.
func splitOf(parts []Part) (position int) {
	for _, p := range parts[:max(len(parts)-1, 1)] {
		position += len(p.Data)
	}
	return position
}

// putVerified reads the object back as two ranges that meet at split. Readers request parts of
// objects, and a store or a proxy can get these wrong although it returns whole objects correctly.
func (u *uploader) putVerified(ctx context.Context, name string, content []byte, split int) error {
	if err := u.store.Put(ctx, name, content); err != nil {
		return err
	}
	u.buffer = slices.Grow(u.buffer[:0], len(content))[:len(content)]
	clear(u.buffer) // It can already have the expected data.
	err := u.store.ReadAt(ctx, name, u.buffer[:split], 0)
	if err == nil {
		err = u.store.ReadAt(ctx, name, u.buffer[split:], int64(split))
	}
	if err != nil {
		u.buffer = nil // The store can still write to it.
		return err
	}
	if !bytes.Equal(u.buffer, content) {
		u.metrics.failures.WithLabelValues(opPut).Inc()
		return fmt.Errorf("the object store has changed the content of %s; the data stays local", name)
	}
	return nil
}
