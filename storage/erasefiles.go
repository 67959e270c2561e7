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
	// pendingFile lists the erased incarnations whose data can still be on the disk, and LateWrites. A checkpoint has it too.
	pendingFile = "PURGE"
	// purgedFile has Backlog.Purged. A checkpoint does not have it, so a node that installs one purges again.
	purgedFile = "PURGED"
	// owedFile has the fields of Owed.
	owedFile = "OWED"
)

// eraseFiles keeps the progress of erases through a restart.
type eraseFiles struct {
	fs        vfs.FS
	dir       string
	purged    atomic.Uint64
	inherited Owed // from owedFile

	mu           sync.Mutex // guards the following fields and the files
	incarnations []uint64   // only appended to, or replaced
	late         lateNotes
	isSaved      bool // This process has written pendingFile, which has exactly the numbers of these two fields.
}

// load reads the files. Without pendingFile, the data of all erased incarnations can still be in the tables.
func (f *eraseFiles) load(fs vfs.FS, dir string, erased *erasures, applied uint64) error {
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
		if n := binary.BigEndian.Uint64(content); n&lateBit == 0 {
			f.incarnations = append(f.incarnations, n)
		} else { // The file does not say which writes a Round has covered.
			f.late.merge(lateNotes{writes: LateWrites{stream.Time(n &^ lateBit): applied}, unfinished: 1, unbegun: 1})
		}
	}
	return err
}

// pending returns the content of pendingFile.
func (f *eraseFiles) pending() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.numbers()
}

// numbers is pending for a caller that holds the lock.
func (f *eraseFiles) numbers() []uint64 {
	numbers := slices.Clip(f.incarnations)
	for since := range f.late.writes {
		numbers = append(numbers, lateBit|uint64(since))
	}
	return numbers
}

// take begins a Round, and returns the incarnations that it covers.
func (f *eraseFiles) take() []uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.late.unbegun = 0
	return f.incarnations
}

// backlog returns Backlog.HasErase and Backlog.LateIndex.
func (f *eraseFiles) backlog() (hasErase bool, lateIndex uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.incarnations) > 0, f.late.unfinished
}

// add adds incarnations and late writes. After an error, they are only in memory until the next change.
func (f *eraseFiles) add(incarnations []uint64, late lateNotes) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := 8 * int64(len(f.incarnations)+len(f.late.writes))
	numbers := append(f.late.merge(late), incarnations...)
	if len(numbers) == 0 {
		return nil
	}
	if f.incarnations = append(f.incarnations, incarnations...); !f.isSaved {
		return f.save()
	}
	file, err := f.fs.OpenReadWrite(f.fs.PathJoin(f.dir, pendingFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = file.WriteAt(appendNumbers(nil, numbers...), at)
		err = errors.Join(err, file.Sync(), file.Close())
	}
	f.isSaved = err == nil
	return err
}

// save replaces pendingFile. The caller holds the lock.
func (f *eraseFiles) save() error {
	err := f.write(f.dir, pendingFile, f.numbers()...)
	f.isSaved = err == nil
	return err
}

// finish ends a Round. It removes the first count incarnations, and records the ID of a purge.
func (f *eraseFiles) finish(count int, purge uint64) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := durable.SyncDir(f.fs, f.dir); err != nil { // A power cut must not bring a deleted table back.
		return err
	}
	f.late.unfinished = f.late.unbegun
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
