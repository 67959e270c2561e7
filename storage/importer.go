package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/stream"
)

const (
	importDir        = "import"
	importTableBytes = 64 << 20
)

// Importer creates a database from exported pairs. It writes them directly to tables, which needs
// little memory and no compactions. An interrupted import can continue; see Last.
type Importer struct {
	engine *Engine
	last   []byte // the last key in the database and in table

	path  string // of table
	table *sstable.Writer
	size  int // bytes in table
}

// OpenImporter opens the database in cfg.Dir, or creates it.
func OpenImporter(cfg Config) (*Importer, error) {
	e, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	i := &Importer{engine: e}
	if err := i.start(); err != nil {
		return nil, errors.Join(fmt.Errorf("import into %s: %w", cfg.Dir, err), e.Close())
	}
	return i, nil
}

func (i *Importer) start() error {
	cfg := i.engine.cfg
	dir := cfg.FS.PathJoin(cfg.Dir, importDir)
	if err := cfg.FS.RemoveAll(dir); err != nil { // of an interrupted import
		return err
	}
	if err := durable.MakeDir(cfg.FS, dir); err != nil {
		return err
	}
	i.path = cfg.FS.PathJoin(dir, "table"+tableSuffix)
	return iterate(i.engine.current.Load().db, nil, nil, func(it *pebble.Iterator) error {
		if it.Last() {
			i.last = bytes.Clone(it.Key())
		}
		return nil
	})
}

// Last returns the last key that was added, or nil. After an interruption, it is the last key that
// is durable. Add expects the keys after it.
func (i *Importer) Last() []byte { return bytes.Clone(i.last) }

// Add adds a pair. Keys must be in ascending order. Add does not retain key and value.
func (i *Importer) Add(key, value []byte) error {
	if bytes.Compare(key, i.last) <= 0 {
		return fmt.Errorf("import database: key %x comes after %x", key, i.last)
	}
	if len(key) > 0 && key[0] == prefixGlobals {
		if _, err := parseGlobals(value); err != nil {
			return fmt.Errorf("import database: %w", err)
		}
	}
	if i.table == nil {
		if err := i.createTable(); err != nil {
			return fmt.Errorf("import database: %w", err)
		}
	}
	if err := i.table.Set(key, value); err != nil {
		return fmt.Errorf("import database: %w", err)
	}
	i.last = append(i.last[:0], key...)
	if i.size += len(key) + len(value); i.size >= importTableBytes {
		return i.ingest()
	}
	return nil
}

func (i *Importer) createTable() error {
	file, err := i.engine.cfg.FS.Create(i.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	o := i.engine.options()
	o.EnsureDefaults()
	options := o.MakeWriterOptions(len(o.Levels)-1, i.engine.current.Load().db.TableFormat())
	i.table, i.size = sstable.NewWriter(objstorageprovider.NewFileWritable(file), options), 0
	return nil
}

// ingest moves the table into the database. It is durable afterwards.
func (i *Importer) ingest() error {
	if i.table == nil {
		return nil
	}
	table := i.table
	i.table = nil
	if err := table.Close(); err != nil { // also syncs
		return fmt.Errorf("import database: finish a table: %w", err)
	}
	in := i.engine.current.Load()
	return wrapError("ingest a table", in.dir, in.db.Ingest(context.Background(), []string{i.path}))
}

// Finish completes the import and returns the globals of the database. Close must still be called.
func (i *Importer) Finish() (Globals, error) {
	if err := i.ingest(); err != nil {
		return Globals{}, err
	}
	in := i.engine.current.Load()
	g, err := loadGlobals(in.db)
	if err != nil {
		return Globals{}, wrapError("read globals", in.dir, err)
	}
	if g.Applied == 0 {
		return Globals{}, fmt.Errorf("import into %s: the imported pairs have no index of a log entry", in.dir)
	}
	in.globals.Store(&g) // The following walk then writes the notes of the tails.
	return g, wrapError("remove data again", in.dir, i.removeAgain())
}

// removeAgain repeats the removals that an incremental backup does not show, because it takes the records from a base
// that can be older: erased copies, trimmed records after data that a fork inherits, and trimmed parts of records.
func (i *Importer) removeAgain() error {
	e, b := i.engine, i.engine.NewBatch()
	var erased erasures
	var failure error
	commit := func(err error) {
		if failure = errors.Join(failure, err); failure == nil && !b.Empty() {
			failure = b.inner.Commit(pebble.NoSync)
		}
		b.Reset()
	}
	commit(loadErasures(e.current.Load().db, &erased))
	erased.each(func(incarnation uint64) {
		if end := erased.end(incarnation); end != stream.AllErased {
			commit(b.clearSpan(incarnation, stream.Range{To: end}))
		}
	})
	err := e.EachStream("", "", func(_ stream.Name, s *stream.State) bool {
		for _, gap := range s.Unreadable(stream.Range{To: s.End}) {
			if gap.From < s.FreedTo {
				commit(b.FreeRecords(s.Incarnation, gap.From, min(gap.To, s.FreedTo)))
			}
			commit(b.clearSpan(s.Incarnation, gap))
		}
		return failure == nil
	})
	return errors.Join(failure, err, e.Flush())
}

// clearSpan writes zeros to the parts of the stored records that are in r.
func (b *Batch) clearSpan(incarnation uint64, r stream.Range) (err error) {
	scanErr := b.engine.Records(incarnation, r.From, func(start uint64, _ []byte) bool {
		if start < r.To {
			_, err = b.ClearRecord(incarnation, start, r)
		}
		return start < r.To && err == nil
	})
	return errors.Join(err, scanErr)
}

// Close closes the database. Pairs that are not durable yet are discarded. The next import must add
// them again.
func (i *Importer) Close() (err error) {
	if i.table != nil {
		err = i.table.Close()
		i.table = nil
	}
	fs := i.engine.cfg.FS
	return errors.Join(err, i.engine.Close(), fs.RemoveAll(fs.PathJoin(i.engine.cfg.Dir, importDir)))
}
