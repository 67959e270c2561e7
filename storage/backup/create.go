package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/klauspost/compress/zstd"
)

const (
	// objectBytes is the size before compression at which an object is complete.
	objectBytes = 16 << 20
	// windowBytes is the compression window. A reader needs this much memory for each open object.
	windowBytes = 1 << 20
	// chainMax limits the number of backups in a chain. A restore has an object of each of them
	// open, and if one backup is lost, all later ones are useless.
	chainMax = 30
)

// ErrBaseMismatch is wrapped by errors of a Source if the base backup is from another cluster, is
// newer than the database of the node, or lacks data that has left the tier.
var ErrBaseMismatch = errors.New("the base backup does not match the node")

// ErrExists is wrapped by the error of Create if the store has a backup of the same log index from the same
// second. Create has then written nothing.
var ErrExists = errors.New("the backup exists already")

// Source opens the response of a node: what Send writes for a request.
type Source interface {
	Open(ctx context.Context, r Request) (io.ReadCloser, error)
}

// CreateConfig configures Create. The functions may be nil.
type CreateConfig struct {
	// Full creates a full backup even if the store has a backup that can be the base.
	Full bool
	// Progress is called with the number of bytes that the node has sent.
	Progress func(bytes int64)
	// BaseRejected is called with the reason if the store has backups, but none can be the base.
	// The new backup is then a full one.
	BaseRejected func(reason string)
	// Abandoned is called if a backup with a hold has failed and certainly has no manifest.
	Abandoned func(Header)
	// Pipe is the writer of the store if that writes to another program, and otherwise nil.
	Pipe *Pipe
}

// Create creates a backup of the database of a node. It is based on the newest backup in the store,
// if that one is from the same cluster.
func Create(ctx context.Context, store Store, source Source, cfg CreateConfig) (Manifest, error) {
	if cfg.Progress == nil {
		cfg.Progress = func(int64) {}
	}
	if cfg.BaseRejected == nil {
		cfg.BaseRejected = func(string) {}
	}
	c := &creation{store: store, cfg: cfg, open: map[Kind]*openObject{}}
	var request Request
	if !cfg.Full {
		var err error
		if request, err = c.chooseBase(ctx); err != nil {
			return Manifest{}, err
		}
	}
	body, err := source.Open(ctx, request)
	if errors.Is(err, ErrBaseMismatch) {
		cfg.BaseRejected(err.Error())
		c.manifest.Base, c.baseIndex = nil, 0
		body, err = source.Open(ctx, Request{})
	}
	if err != nil {
		return Manifest{}, fmt.Errorf("request backup from the node: %w", err)
	}
	defer body.Close()
	if err := c.write(ctx, body); err != nil {
		if c.manifest.Hold != "" && cfg.Abandoned != nil {
			cfg.Abandoned(c.manifest.Header)
		}
		return Manifest{}, err
	}
	if err := c.writeManifest(ctx); err != nil {
		return Manifest{}, c.manifest.ExplainHold(err)
	}
	return c.manifest, nil
}

// creation is a backup that is being written to a store.
type creation struct {
	store    Store
	cfg      CreateConfig
	manifest Manifest
	response aheadReader

	baseIndex uint64 // log index of the base backup; 0 for a full backup
	open      map[Kind]*openObject
	encoder   *zstd.Encoder
	received  int64
}

// openObject collects pairs until they fill an object.
type openObject struct {
	number      int // among the objects of its kind, from 1
	content     []byte
	pairs       uint64
	first, last []byte // keys
}

// chooseBase makes the newest backup the base of this one, and returns the request for what is new
// since. It returns the zero Request if there is no suitable backup.
func (c *creation) chooseBase(ctx context.Context) (Request, error) {
	backups, _, err := List(ctx, c.store)
	if err != nil || len(backups) == 0 {
		return Request{}, err
	}
	newest := backups[len(backups)-1]
	chain, err := loadManifests(ctx, c.store, newest.ID)
	var records baseRecords
	switch {
	case isUnreadable(err), errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return Request{}, err
	case len(chain.backups) == chainMax:
		err = fmt.Errorf("it is the last of %d backups, which is the limit of a chain", chainMax)
	default:
		records, err = chain.baseRecords(ctx)
	}
	if err != nil {
		c.cfg.BaseRejected(fmt.Sprintf("backup %s cannot be the base: %v", newest.ID, err))
		return Request{}, nil
	}
	c.manifest.Base, c.baseIndex = &Base{ID: newest.ID, SHA256: chain.sum}, newest.Index
	return Request{ClusterID: newest.ClusterID, Index: newest.Index, Records: records}, nil
}

// baseRecords returns Request.Records for an incremental backup that is based on this chain.
func (c *Chain) baseRecords(ctx context.Context) (records baseRecords, err error) {
	ranges, err := openCursor(ctx, c.store, c.Manifest(), Ranges, nil, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, ranges.close()) }()
	for ranges.key != nil {
		r, err := ranges.decodeRange()
		if err != nil {
			return nil, err
		}
		if records = records.append(r); len(records) > BaseRecordsBytesMax {
			return nil, fmt.Errorf("the list of its records is larger than %d bytes", BaseRecordsBytesMax)
		}
		if err := ranges.next(ctx); err != nil {
			return nil, err
		}
	}
	return records, nil
}

// write stores what a node sends.
func (c *creation) write(ctx context.Context, from io.Reader) (err error) {
	c.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithWindowSize(windowBytes), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return fmt.Errorf("prepare compression: %w", err)
	}
	c.response.from, c.response.pipe = from, c.cfg.Pipe
	r := receiver{
		header: func(h Header) error { return c.response.during(func() error { return c.begin(ctx, h) }) },
		pair:   func(kind Kind, key, value []byte) error { return c.add(ctx, kind, key, value) },
	}
	if err := r.receive(&c.response); err != nil {
		return c.response.explain(err)
	}
	for _, kind := range []Kind{Records, State, Ranges} {
		if err := c.flush(ctx, kind); err != nil {
			return err
		}
	}
	c.manifest.Totals = r.totals
	return nil
}

func (c *creation) writeManifest(ctx context.Context) error {
	content, err := c.manifest.encode()
	if err != nil {
		return err
	}
	if err := c.store.Put(ctx, objectPath(c.manifest.ID, manifestName), content); err != nil {
		return fmt.Errorf("write manifest: %w", err)
	}
	return nil
}

// begin checks the header and chooses the ID of the backup.
func (c *creation) begin(ctx context.Context, h Header) error {
	c.manifest.Header, c.manifest.ID = h, newID(h)
	id, base := c.manifest.ID, c.manifest.Base
	switch {
	case h.BaseIndex != c.baseIndex:
		return fmt.Errorf("the node sent the changes since log index %d, and the base is at %d", h.BaseIndex, c.baseIndex)
	case base != nil && base.ID > id:
		return fmt.Errorf("the new backup %s is not later than its base %s; try again in a second, and check the clock of "+
			"the node", id, base.ID)
	}
	switch _, _, err := readManifest(ctx, c.store, id); {
	case err == nil || isUnreadable(err):
		return errors.Join(fmt.Errorf("%s: %w; try again in a second", id, ErrExists), err)
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("check that the ID of the backup is free: %w", err)
	}
	return c.manifest.validate(id)
}

func (c *creation) add(ctx context.Context, kind Kind, key, value []byte) error {
	o := c.open[kind]
	if o == nil {
		o = &openObject{number: 1}
		c.open[kind] = o
	}
	before := len(o.content)
	o.content = appendPair(o.content, key, value)
	if o.pairs++; o.pairs == 1 {
		o.first = bytes.Clone(key)
	}
	o.last = append(o.last[:0], key...)
	c.received += int64(len(o.content) - before)
	c.cfg.Progress(c.received)
	if len(o.content) < objectBytes {
		return nil
	}
	return c.flush(ctx, kind)
}

// flush stores the open object of a kind, if it has any pairs.
func (c *creation) flush(ctx context.Context, kind Kind) error {
	o := c.open[kind]
	if o == nil || o.pairs == 0 {
		return nil
	}
	content := c.encoder.EncodeAll(o.content, nil)
	entry := Object{
		Name: fmt.Sprintf("%s-%06d", kind, o.number), Kind: kind, Bytes: int64(len(content)), SHA256: digest(content),
		Pairs: o.pairs, First: o.first, Last: o.last,
	}
	name := objectPath(c.manifest.ID, entry.Name)
	if err := c.response.during(func() error { return c.store.Put(ctx, name, content) }); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	c.manifest.Objects = append(c.manifest.Objects, entry)
	*o = openObject{number: o.number + 1, content: o.content[:0]}
	return nil
}
