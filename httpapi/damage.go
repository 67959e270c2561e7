package httpapi

import (
	"context"
	"errors"

	"mainstem/stream"
)

// errDamaged is the response to reads if the local database is damaged. Clients try again with
// another node.
var errDamaged = unavailable("REPLICA_DAMAGED", "the database of this node is damaged and cannot be read until it has "+
	"been replaced; writes are still possible; use another node for reads", nil)

// checkedDatabase is a Database that returns errDamaged after damage was detected, also for the
// read that has detected it.
type checkedDatabase struct {
	Database
	damaged <-chan struct{}
}

// check returns err, or errDamaged if the database is damaged.
func (d checkedDatabase) check(err error) error {
	select {
	case <-d.damaged:
	default:
		return err
	}
	if err == nil || errors.As(err, new(*stream.Rejection)) {
		return errDamaged
	}
	return unavailable(errDamaged.reason, errDamaged.detail, err)
}

func (d checkedDatabase) Info(name stream.Name) (stream.Info, bool, error) {
	info, ok, err := d.Database.Info(name)
	return info, ok, d.check(err)
}

func (d checkedDatabase) Producer(name stream.Name, id string) (stream.ProducerState, bool, error) {
	p, ok, err := d.Database.Producer(name, id)
	return p, ok, d.check(err)
}

func (d checkedDatabase) FolderUsage(folder stream.Name) (stream.Usage, error) {
	u, err := d.Database.FolderUsage(folder)
	return u, d.check(err)
}

func (d checkedDatabase) ReadWithin(
	name stream.Name, from stream.From, limit int, memory stream.Memory,
) (stream.Chunk, error) {
	chunk, err := d.Database.ReadWithin(name, from, limit, memory)
	return chunk, d.check(err)
}

func (d checkedDatabase) Resolve(name stream.Name, p stream.Position) (stream.Offset, error) {
	o, err := d.Database.Resolve(name, p)
	return o, d.check(err)
}

func (d checkedDatabase) ReadPage(name stream.Name, page stream.Page, memory stream.Memory) (stream.Chunk, error) {
	chunk, err := d.Database.ReadPage(name, page, memory)
	return chunk, d.check(err)
}

func (d checkedDatabase) PageAppends(name stream.Name, page stream.Page) ([]stream.AppendInfo, error) {
	appends, err := d.Database.PageAppends(name, page)
	return appends, d.check(err)
}

func (d checkedDatabase) EachAppendEnd(name stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error {
	return d.check(d.Database.EachAppendEnd(name, chunk, visit))
}

func (d checkedDatabase) List(prefix string, after stream.Name, visit func(stream.Name, *stream.State) bool) error {
	return d.check(d.Database.List(prefix, after, visit))
}

func (d checkedDatabase) ReadSpan(span stream.Span) ([]byte, error) {
	data, err := d.Database.ReadSpan(span)
	return data, d.check(err)
}

func (d checkedDatabase) LastWrite(tail stream.Offset) (stream.Time, error) {
	at, err := d.Database.LastWrite(tail)
	return at, d.check(err)
}

func (d checkedDatabase) AppendStart(o stream.Offset) (uint64, error) {
	pos, err := d.Database.AppendStart(o)
	return pos, d.check(err)
}

func (d checkedDatabase) EachProducer(incarnation uint64, visit func(string, stream.ProducerState) bool) error {
	return d.check(d.Database.EachProducer(incarnation, visit))
}

func (d checkedDatabase) Watch(name stream.Name) (func(stream.From, int) (stream.Chunk, <-chan struct{}, error), func()) {
	read, stop := d.Database.Watch(name)
	return func(from stream.From, limit int) (stream.Chunk, <-chan struct{}, error) {
		chunk, changed, err := read(from, limit)
		return chunk, changed, d.check(err)
	}, stop
}

func (s *Server) isDamaged() bool {
	select {
	case <-s.cfg.Damaged:
		return true
	default:
		return false
	}
}

// isDamageError reports whether a checkedDatabase has returned err because of damage.
func isDamageError(err error) bool {
	var p *problem
	return errors.As(err, &p) && p.reason == errDamaged.reason
}

// drainWhenDamaged ends all live reads when damage is detected, so that the clients connect to
// another node. It returns when ctx ends.
func (s *Server) drainWhenDamaged(ctx context.Context) {
	select {
	case <-s.cfg.Damaged:
		s.Drain(0)
	case <-ctx.Done():
	}
}
