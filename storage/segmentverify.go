package storage

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage/raftlog"
)

// liveSource calls fn with the directory and the live bodies of the present state of a database.
type liveSource func(fn func(dir string, live liveBodies) error) error

// verifySegments verifies the checksum of each live body. It is slow, so it pins no state and holds no
// instance while it waits. It skips the segments that log covers; log may be nil.
func verifySegments(ctx context.Context, fs vfs.FS, source liveSource, log *raftlog.Log, pace Pace) error {
	for id := (raftlog.SegmentID{}); ; {
		var bodies []keptBody
		var dir string
		more := false
		err := source(func(currentDir string, live liveBodies) (err error) {
			if id, more, err = nextSegment(live.state, id); more {
				dir = currentDir
				bodies, err = live.of(id)
			}
			return err
		})
		if err != nil || !more {
			return err
		}
		if log != nil && log.Covers(id, fs.PathJoin(dir, segmentName(id))) {
			continue
		}
		if err = verifyBodies(ctx, fs, dir, id, bodies, pace); errors.Is(err, ErrCorrupt) {
			// A sweep can have cleared a body meanwhile, or Replace has removed the directory.
			err = source(func(dir string, live liveBodies) error {
				bodies, err := live.of(id)
				return errors.Join(err, verifyBodies(ctx, fs, dir, id, bodies, unpaced))
			})
		}
		if err != nil {
			return err
		}
	}
}

func unpaced(ctx context.Context, _ int) error { return ctx.Err() }

// withLiveBodies is the liveSource of an open database.
func (e *Engine) withLiveBodies(fn func(dir string, live liveBodies) error) error {
	v, err := e.View()
	if err != nil {
		return err
	}
	live, err := newLiveBodies(v.snap)
	if err == nil {
		err = fn(v.instance.dir, live)
	}
	return wrapError("verify large appends", v.instance.dir, errors.Join(err, v.Close()))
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
