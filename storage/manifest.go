package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// Pebble's MANIFEST has the first and the last key of each table that has existed since the file was begun. A key can have
// text of a client, such as the ID of a producer. Pebble has no call that begins a new MANIFEST, but it does so after more
// changes of tables than there are tables. An erase therefore adds and removes fillers: tables with one tombstone for a key
// that never exists. They change nothing that a reader sees, so a crash or a checkpoint may keep them.

const (
	manifestPrefix       = "MANIFEST-"
	manifestMarkerPrefix = "marker.manifest." // The rest of the name says which MANIFEST is current.
	// fillersMax limits the tables of one change, because commits wait while Pebble records it.
	fillersMax = 128
)

// manifests follows the MANIFEST files of a database.
type manifests struct {
	begun   atomic.Uint64 // number of the current file, or 0 if it is older than Open
	copying sync.RWMutex  // A checkpoint has the read lock, because it can still need the previous file.
}

func (m *manifests) install(o *pebble.Options) {
	o.Experimental.DisableIngestAsFlushable = func() bool { return true } // It would need the write-ahead log.
	o.EventListener.ManifestCreated = func(info pebble.ManifestCreateInfo) {
		if info.Err == nil {
			m.begun.Store(uint64(info.FileNum))
		}
	}
}

// ForgetTables removes the keys of all replaced tables from the MANIFEST. It follows the last Step. Earlier checkpoints
// keep their copy of the file.
func (r *Round) ForgetTables(ctx context.Context) error {
	in, err := r.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	if err = in.beginManifest(ctx); err == nil {
		err = in.removeOldManifests()
	}
	if durable.IsNoSpace(err) {
		return ErrNoRoom
	}
	return wrapError("replace the list of the tables", in.dir, err)
}

// beginManifest replaces fillers until Pebble has begun a new MANIFEST.
func (in *instance) beginManifest(ctx context.Context) (err error) {
	old, tables := in.manifests.begun.Load(), int(in.db.Metrics().Total().TablesCount)
	var fillers, links []string
	for i := range min(tables/4+1, fillersMax) {
		fillers, links = append(fillers, in.temporaryFile(2*i)), append(links, in.temporaryFile(2*i+1))
	}
	defer func() { err = errors.Join(err, in.removeFiles(slices.Concat(fillers, links))) }()
	for i, path := range fillers {
		if err := in.writeFiller(path, appendNumbers([]byte{prefixFiller}, uint64(i))); err != nil {
			return err
		}
	}
	keys := pebble.KeyRange{Start: []byte{prefixFiller}, End: []byte{prefixFiller + 1}}
	for changes := 0; in.manifests.begun.Load() == old; changes += len(fillers) {
		if changes > 4*(tables+fillersMax) {
			return fmt.Errorf("pebble keeps its MANIFEST after %d changes", changes)
		}
		for i := range fillers { // Pebble takes the files away.
			if err := vfs.LinkOrCopy(in.fs, fillers[i], links[i]); err != nil {
				return err
			}
		}
		if _, err := in.db.IngestAndExcise(ctx, links, nil, nil, keys); err != nil {
			return err
		}
	}
	return in.db.Excise(ctx, keys)
}

// temporaryFile returns a path that pebble.Open removes.
func (in *instance) temporaryFile(number int) string {
	return in.fs.PathJoin(in.dir, fmt.Sprintf("temporary.%06d.dbtmp", number))
}

func (in *instance) writeFiller(path string, key []byte) error {
	f, err := in.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	table := sstable.NewWriter(objstorageprovider.NewFileWritable(f), sstable.WriterOptions{TableFormat: in.db.TableFormat()})
	return errors.Join(table.Delete(key), table.Close())
}

// removeOldManifests is needed because Pebble always keeps the previous file.
func (in *instance) removeOldManifests() error {
	in.manifests.copying.Lock()
	defer in.manifests.copying.Unlock()
	current := in.manifests.begun.Load()
	names, err := in.fs.List(in.dir)
	var old []string
	for _, name := range names {
		digits, isManifest := strings.CutPrefix(name, manifestPrefix)
		if number, err := strconv.ParseUint(digits, 10, 64); isManifest && err == nil && number < current {
			old = append(old, in.fs.PathJoin(in.dir, name))
		}
	}
	return errors.Join(err, in.removeFiles(old))
}

// removeFiles ignores missing files.
func (in *instance) removeFiles(paths []string) (all error) {
	for _, path := range paths {
		if err := in.fs.Remove(path); !oserror.IsNotExist(err) {
			all = errors.Join(all, err)
		}
	}
	return all
}
