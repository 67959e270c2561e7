package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/stream"
)

const (
	importDir        = "import"
	pairsTable       = "table"
	bodiesTable      = "bodies"
	importTableBytes = 64 << 20
	importBatchBytes = 1 << 20
)

// Importer creates a database from exported pairs. It writes them directly to tables, which needs
// little memory and no compactions. An interrupted import can continue; see Last.
type Importer struct {
	engine *Engine
	last   []byte // the last key in the database and in table

	dir     string // for the tables that are not ingested
	table   *sstable.Writer
	segment *importedSegment // with the large appends of table, or nil
	size    int              // bytes in table and segment

	copiesBodies bool // The file system cannot have kept segments.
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
	i.dir = cfg.FS.PathJoin(cfg.Dir, importDir)
	if err := cfg.FS.RemoveAll(i.dir); err != nil { // of an interrupted import
		return err
	}
	if err := durable.MakeDir(cfg.FS, i.dir); err != nil {
		return err
	}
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
	if err := i.add(key, value); err != nil {
		return fmt.Errorf("import database: %w", err)
	}
	i.last = append(i.last[:0], key...)
	return nil
}

func (i *Importer) add(key, value []byte) (err error) {
	// A table must not span the local keys of its segment, because both are ingested together.
	if len(i.last) > 0 && i.last[0] < prefixSegments && key[0] > prefixSegments {
		err = i.ingest()
	}
	if err == nil && i.table == nil {
		i.table, err = i.createTable(pairsTable)
	}
	if err != nil {
		return err
	}
	i.size += len(key) + len(value)
	if value, err = i.localForm(key, value); err == nil {
		err = i.table.Set(key, value)
	}
	if err == nil && i.size >= importTableBytes {
		err = i.ingest()
	}
	return err
}

// localForm moves the large appends of a record to the segment, and returns other values unchanged.
func (i *Importer) localForm(key, value []byte) (_ []byte, err error) {
	at, r, isLarge := withLargeAppend(key, value)
	if isLarge && i.segment == nil && !i.copiesBodies {
		i.segment, err = createSegment(i.engine.cfg.FS, i.engine.current.Load().dir)
		i.copiesBodies = i.segment == nil
	}
	if !isLarge || i.segment == nil {
		return value, err
	}
	return i.segment.add(at, &r, value[:len(value)-len(r.Data)])
}

func (i *Importer) path(table string) string {
	return i.engine.cfg.FS.PathJoin(i.dir, table+tableSuffix)
}

func (i *Importer) createTable(name string) (*sstable.Writer, error) {
	file, err := i.engine.cfg.FS.Create(i.path(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	o := i.engine.options()
	o.EnsureDefaults()
	options := o.MakeWriterOptions(len(o.Levels)-1, i.engine.current.Load().db.TableFormat())
	return sstable.NewWriter(objstorageprovider.NewFileWritable(file), options), nil
}

// ingest moves the table and the segment into the database in one step. They are durable afterwards.
func (i *Importer) ingest() error {
	if i.table == nil {
		return nil
	}
	in, paths := i.engine.current.Load(), []string{i.path(pairsTable)}
	err := i.table.Close() // also syncs
	if i.segment != nil {
		err, paths = errors.Join(err, i.finishSegment(in)), append(paths, i.path(bodiesTable))
	}
	i.table, i.segment, i.size = nil, nil, 0
	if err != nil {
		return fmt.Errorf("finish a table in %s: %w", i.dir, err)
	}
	return wrapError("ingest a table", in.dir, in.db.Ingest(context.Background(), paths))
}

// finishSegment makes the segment durable, and writes the table with its local keys.
func (i *Importer) finishSegment(in *instance) error {
	file := i.segment.file
	if err := errors.Join(file.Sync(), file.Close(), durable.SyncDir(i.engine.cfg.FS, in.dir)); err != nil {
		return err
	}
	in.segments.exist.Store(true)
	table, err := i.createTable(bodiesTable)
	if err != nil {
		return err
	}
	return errors.Join(i.segment.list(table), table.Close())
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
	in.globals.Store(&g)
	gaps, err := noteTails(in, g.notesTails())
	if err != nil {
		return Globals{}, wrapError("search the tails", in.dir, err)
	}
	return g, wrapError("remove data again", in.dir, i.removeAgain(gaps, g.Applied))
}

// unreadable is own data of a stream that nobody can read. No record begins in it before freedTo.
type unreadable struct {
	stream.Range
	incarnation, freedTo uint64
}

// noteTails writes the notes of all streams if they are wanted, and returns the unreadable data in the order of the records.
func noteTails(in *instance, isWanted bool) (gaps []unreadable, err error) {
	notes := in.db.NewBatch()
	defer func() { err = errors.Join(err, notes.Close()) }()
	err = searchAllTails(in.db, plannedMax, func(name stream.Name, s *stream.State, t Tail) error {
		t.moveState(s)
		for _, gap := range s.SkipErased(in.erased.end).Unreadable(stream.Range{To: s.End}) {
			gaps = append(gaps, unreadable{gap, s.Incarnation, s.FreedTo})
		}
		if isWanted {
			putNote(notes, name, t)
		}
		if notes.Len() < importBatchBytes {
			return nil
		}
		defer notes.Reset()
		return notes.Commit(pebble.NoSync)
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(gaps, func(a, b unreadable) int { return cmp.Compare(a.incarnation, b.incarnation) })
	return gaps, notes.Commit(pebble.NoSync)
}

// removeAgain repeats the removals that an incremental backup does not show, because it takes the records from a base
// that can be older: erased copies, trimmed records after data that a fork inherits, and trimmed parts of records.
func (i *Importer) removeAgain(gaps []unreadable, applied uint64) error {
	e, b := i.engine, i.engine.NewBatch()
	var erased erasures
	var failure error
	commit := func(err error) {
		if failure = errors.Join(failure, err); failure == nil && !b.Empty() {
			b.finishReferences(applied)
			failure = b.inner.Commit(pebble.NoSync)
		}
		b.Reset()
	}
	in := e.current.Load()
	commit(loadErasures(in.db, &erased))
	erased.each(func(incarnation uint64) {
		if end := erased.end(incarnation); end != stream.AllErased {
			commit(b.clearSpan(incarnation, stream.Range{To: end}))
		}
	})
	for _, gap := range gaps {
		if gap.From < gap.freedTo {
			commit(b.FreeRecords(gap.incarnation, gap.From, min(gap.To, gap.freedTo)))
		}
		if commit(b.clearSpan(gap.incarnation, gap.Range)); failure != nil {
			break
		}
	}
	if err := errors.Join(failure, e.Flush()); err != nil {
		return err
	}
	_, err := in.segments.sweep(context.Background(), applied, &pins{})
	return errors.Join(err, e.Flush())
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
	if i.segment != nil { // The sweep of the next import removes its file.
		err = errors.Join(err, i.segment.file.Close())
		i.segment = nil
	}
	return errors.Join(err, i.engine.Close(), i.engine.cfg.FS.RemoveAll(i.dir))
}
