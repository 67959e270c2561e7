package tier

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"mainstem/stream"
)

// unusedAgeMax is the time after which an object is rewritten although most of it is in use.
const unusedAgeMax = 7 * 24 * time.Hour

// uploader writes objects, one at a time, while its node is the leader.
type uploader struct {
	*replica
	last     stream.ObjectID // of the last upload; zero if the next one needs a new epoch
	scanner  scanner
	scanAt   time.Time         // the scanner pauses until this time
	rewrites []stream.ObjectID // that are due
	searchAt time.Time         // of the next search for rewrites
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
		return pollInterval, u.claim(ctx, s, id)
	case s.Mode == stream.TierOff:
		return pollInterval, u.recall(ctx)
	case s.Mode == stream.TierPaused:
		return pollInterval, nil
	case u.last.Epoch == 0:
		out, err := u.submit(ctx, stream.BeginUploads{LocalBytes: u.cfg.LocalBytes})
		u.last.Epoch = out.Session
		return pollInterval, err
	}
	if nodes, err := u.unconfirmed(s); err != nil || len(nodes) > 0 {
		return 0, cmp.Or(err, fmt.Errorf("the members %v have not found the marker in the object store; "+
			"set tier.url to the same bucket or shared folder on all nodes", nodes))
	}
	archives := u.localBytes(s) > u.cfg.LocalBytes && !time.Now().Before(u.scanAt)
	if archives {
		if err := u.archive(ctx, s); err != nil {
			return 0, err
		}
	}
	if err := u.rewrite(ctx, s); err != nil || archives || len(u.rewrites) > 0 {
		return 0, err
	}
	return pollInterval, nil
}

func (u *uploader) archive(ctx context.Context, s stream.TierState) error {
	advanced := u.scanner
	parts, pause, err := advanced.next(ctx, u.replica)
	if err == nil {
		err = u.upload(ctx, s, parts, stream.ObjectID{})
	}
	if err == nil {
		u.scanner, u.scanAt = advanced, time.Now().Add(pause)
	}
	return err
}

// rewrite copies the used extents of the next object that is due to a new object.
func (u *uploader) rewrite(ctx context.Context, s stream.TierState) error {
	if len(u.rewrites) == 0 {
		return u.searchRewrites(ctx, s)
	}
	o, ok, err := u.tables.Object(u.rewrites[0])
	u.rewrites = u.rewrites[1:]
	if err != nil || !ok || o.IsReleased() {
		return err
	}
	parts, err := u.usedParts(ctx, o)
	if err != nil {
		return err
	}
	return u.upload(ctx, s, parts, o.ID)
}

func (u *uploader) searchRewrites(ctx context.Context, s stream.TierState) error {
	if time.Now().Before(u.searchAt) {
		return nil
	}
	u.searchAt = time.Now().Add(u.cfg.upkeepInterval())
	return u.eachObject(ctx, func(o stream.Object) error {
		if u.needsRewrite(o, s.Owner) {
			u.rewrites = append(u.rewrites, o.ID)
		}
		return nil
	})
}

func (r *replica) needsRewrite(o stream.Object, clusterID string) bool {
	delay := unusedAgeMax
	if o.UsedBytes <= o.DataBytes/2 {
		delay = min(delay, r.cfg.DeleteAfter)
	}
	isDue := o.UsedBytes < o.DataBytes && o.ShrunkAt.Add(delay) <= r.now()
	return !o.IsReleased() && (isDue || o.HasErased || o.Owner != clusterID)
}

// upload writes, verifies and records an object. After an error, the next step begins an epoch. The
// object is then either recorded or an orphan.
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
	if err := u.putVerified(ctx, ObjectName(s.Owner, id), content); err != nil {
		return err
	}
	if err := u.checkMarker(ctx, s); err != nil {
		return err
	}
	if _, err := u.submit(ctx, cmd); err != nil {
		return err
	}
	u.last = id
	return nil
}

func (u *uploader) putVerified(ctx context.Context, name string, content []byte) error {
	if err := u.store.Put(ctx, name, content); err != nil {
		return err
	}
	stored, err := readRange(ctx, u.store, name, 0, uint64(len(content)))
	if err == nil && !bytes.Equal(stored, content) {
		u.metrics.failures.WithLabelValues(opPut).Inc()
		return fmt.Errorf("the object store has changed the content of %s; the data stays local", name)
	}
	return err
}
