package storage

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage/raftlog"
)

// verifySegments verifies the checksum of each live body. It is slow, so it pins no state and holds no
// instance while it waits.
func (e *Engine) verifySegments(ctx context.Context, pace Pace) error {
	for id := (raftlog.SegmentID{}); ; {
		var bodies []keptBody
		var dir string
		more := false
		err := e.withLiveBodies(func(v *View, live liveBodies) (err error) {
			if id, more, err = nextSegment(v.snap, id); more {
				dir = v.instance.dir
				bodies, err = live.of(id)
			}
			return err
		})
		if err != nil || !more {
			return err
		}
		if err = verifyBodies(ctx, e.cfg.FS, dir, id, bodies, pace); errors.Is(err, ErrCorrupt) {
			// A sweep can have cleared a body meanwhile, or Replace has removed the directory.
			err = e.withLiveBodies(func(v *View, live liveBodies) error {
				bodies, err := live.of(id)
				return errors.Join(err, verifyBodies(ctx, e.cfg.FS, v.instance.dir, id, bodies, unpaced))
			})
		}
		if err != nil {
			return err
		}
	}
}

func unpaced(ctx context.Context, _ int) error { return ctx.Err() }

func (e *Engine) withLiveBodies(fn func(*View, liveBodies) error) error {
	v, err := e.View()
	if err != nil {
		return err
	}
	live, err := newLiveBodies(v.snap)
	if err == nil {
		err = fn(v, live)
	}
	return wrapError("verify large appends", v.instance.dir, errors.Join(err, v.Close()))
}

// inspectSegments verifies the live bodies of a database that does not change.
func inspectSegments(db *pebble.DB, dir string, pace Pace) error {
	live, err := newLiveBodies(db)
	for id, more := (raftlog.SegmentID{}), true; more && err == nil; {
		if id, more, err = nextSegment(db, id); more {
			var bodies []keptBody
			if bodies, err = live.of(id); err == nil {
				err = verifyBodies(context.Background(), vfs.Default, dir, id, bodies, pace)
			}
		}
	}
	return err
}

func verifyBodies(ctx context.Context, fs vfs.FS, dir string, id raftlog.SegmentID, bodies []keptBody, pace Pace) error {
	r := resolver{fs: fs, dir: dir}
	defer r.close()
	for _, b := range bodies {
		if err := pace(ctx, int(b.length)); err != nil {
			return err
		}
		if _, err := r.read(id, b.body); err != nil {
			return err
		}
	}
	return nil
}
