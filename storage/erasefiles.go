package storage

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// These files are in the directory of a database, and have numbers of 8 bytes. They describe one node, so they must
// not be keys. They have no checksum, because a needless Round changes no data.
const (
	// pendingFile lists the erased incarnations whose data can still be on the disk. A checkpoint has it too.
	pendingFile = "PURGE"
	// purgedFile has Backlog.Purged. A checkpoint does not have it, so a node that installs one purges again.
	purgedFile = "PURGED"
	// owedFile has the fields of Owed.
	owedFile = "OWED"
)

// lateBit marks a number in pendingFile that has the time of Batch.NoteLateWrite in its other bits. Release 0.3.0 takes
// it for an incarnation without data, and also runs a round.
const lateBit = 1 << 63

// eraseFiles keeps the progress of erases through a restart.
type eraseFiles struct {
	fs        vfs.FS
	dir       string
	purged    atomic.Uint64
	inherited Owed // from owedFile

	mu           sync.Mutex // guards the following fields and the files
	incarnations []uint64   // only appended to, or replaced
	isSaved      bool       // This process has written pendingFile, which has exactly these incarnations.
	// lateSince is the earliest late write that was added since the start of the last Round. The next Round covers all
	// later ones too, so they need no number and no sync.
	lateSince stream.Time
}

// load reads the files. Without pendingFile, the data of all erased incarnations can still be in the tables.
func (f *eraseFiles) load(fs vfs.FS, dir string, erased *erasures) error {
	f.fs, f.dir = fs, dir
	if content, err := durable.ReadFile(fs, fs.PathJoin(dir, purgedFile), 8); err == nil && len(content) == 8 {
		f.purged.Store(binary.BigEndian.Uint64(content))
	}
	if content, err := durable.ReadFile(fs, fs.PathJoin(dir, owedFile), 3*8); err == nil {
		var hasLog uint64
		_ = parseNumbers(content, &f.inherited.SinceFull, &f.inherited.SinceLast, &hasLog) // Damage only delays a round.
		f.inherited.HasLog = hasLog != 0
	}
	content, err := durable.ReadFile(fs, fs.PathJoin(dir, pendingFile), math.MaxInt64-1)
	if oserror.IsNotExist(err) {
		erased.each(func(incarnation uint64) { f.incarnations = append(f.incarnations, incarnation) })
		return nil
	}
	for ; len(content) >= 8; content = content[8:] { // A crash can leave a part of a number.
		f.incarnations = append(f.incarnations, binary.BigEndian.Uint64(content))
	}
	return err
}

func (f *eraseFiles) pending() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.incarnations
}

// take returns the numbers that a new Round covers.
func (f *eraseFiles) take() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lateSince = 0
	return f.incarnations
}

// backlog returns Backlog.HasErase and Backlog.LateSince.
func (f *eraseFiles) backlog() (hasErase bool, lateSince stream.Time) {
	for _, n := range f.pending() {
		if n&lateBit == 0 {
			hasErase = true
		} else {
			lateSince = earlier(lateSince, stream.Time(n&^lateBit))
		}
	}
	return hasErase, lateSince
}

// add adds incarnations, and a late write unless lateSince is 0. After an error, they are only in memory until the next change.
func (f *eraseFiles) add(incarnations []uint64, lateSince stream.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if earlier(f.lateSince, lateSince) != f.lateSince {
		f.lateSince, incarnations = lateSince, append(slices.Clip(incarnations), lateBit|uint64(lateSince))
	}
	if len(incarnations) == 0 {
		return nil
	}
	at := 8 * int64(len(f.incarnations))
	if f.incarnations = append(f.incarnations, incarnations...); !f.isSaved {
		return f.save()
	}
	file, err := f.fs.OpenReadWrite(f.fs.PathJoin(f.dir, pendingFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = file.WriteAt(appendNumbers(nil, incarnations...), at)
		err = errors.Join(err, file.Sync(), file.Close())
	}
	f.isSaved = err == nil
	return err
}

// save replaces pendingFile. The caller holds the lock.
func (f *eraseFiles) save() error {
	err := f.write(f.dir, pendingFile, f.incarnations...)
	f.isSaved = err == nil
	return err
}

// finish removes the first count incarnations, and records the ID of a purge.
func (f *eraseFiles) finish(count int, purge uint64) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := durable.SyncDir(f.fs, f.dir); err != nil { // A power cut must not bring a deleted table back.
		return err
	}
	if count > 0 {
		f.incarnations = slices.Clone(f.incarnations[count:])
		err = f.save()
	}
	if purge > f.purged.Load() {
		f.purged.Store(purge)
		err = errors.Join(err, f.write(f.dir, purgedFile, purge))
	}
	return err
}

func (f *eraseFiles) saveOwed(o Owed) error {
	var hasLog uint64
	if o.HasLog {
		hasLog = 1
	}
	return f.write(f.dir, owedFile, o.SinceFull, o.SinceLast, hasLog)
}

// copyTo writes the pendingFile of a checkpoint, unless load has the same result without it.
func (f *eraseFiles) copyTo(checkpoint string, erased *erasures) error {
	if pending := f.pending(); len(pending) > 0 || erased.isUsed.Load() {
		return f.write(checkpoint, pendingFile, pending...)
	}
	return nil
}

func (f *eraseFiles) write(dir, name string, numbers ...uint64) error {
	return durable.WriteFile(f.fs, f.fs.PathJoin(dir, name), appendNumbers(nil, numbers...))
}
