package tier

import (
	"cmp"
	"context"
	"time"

	"mainstem/stream"
)

// pausePerStream delays the next pass after one that has not filled an object. Many streams without
// data to archive therefore use little processor time.
const pausePerStream = 200 * time.Microsecond

// scanner selects the data to archive. It visits the streams in passes, and each pass takes the older
// half of the time span of the local data. The first pass only finds this span.
type scanner struct {
	after   stream.Name // the pass has finished the streams up to this one
	cutoff  stream.Time // the pass takes the records up to this time
	oldest  stream.Time // of the records that the pass has left; 0 before its start
	visited int         // streams since the last complete object

	compacted, counted uint64 // bytes of compacted streams in the previous pass, and in this one
}

// selection is the content of one object.
type selection struct {
	parts       []Part
	data        []byte // of all parts
	bytesLeft   int
	extentBytes int // limits a part with several records
	records     int
}

// next selects the parts of the next object. It returns the time to wait after its upload.
func (s *scanner) next(ctx context.Context, r *replica, selected *selection) (pause time.Duration, err error) {
	s.oldest = cmp.Or(s.oldest, r.engine.Globals().Now)
	for more := true; more && !selected.isFull(); {
		more = false
		listErr := r.engine.EachStream("", string(s.after), func(name stream.Name, state *stream.State) bool {
			if err = s.take(r, selected, name, state); err != nil || selected.isFull() {
				return false
			}
			s.after, s.visited = name, s.visited+1
			more = s.visited%pageLen == 0
			return !more
		})
		if err = cmp.Or(err, listErr, ctx.Err()); err != nil {
			return 0, err
		}
	}
	if !selected.isFull() {
		pause = pollInterval + time.Duration(s.visited)*pausePerStream
		*s = scanner{cutoff: (s.oldest + r.now() + 1) / 2, compacted: s.counted}
	}
	s.visited = 0
	return pause, nil
}

// take selects the oldest local records of a stream.
func (s *scanner) take(source *replica, to *selection, name stream.Name, state *stream.State) error {
	tables, g := source.tables, source.engine.Globals()
	if state.IsCompacted() || state.StoredBytes() == 0 {
		s.counted += state.StoredBytes()
		return nil
	}
	from, err := tables.ArchivedEnd(state.Incarnation)
	if err != nil || from >= state.End {
		return err
	}
	return tables.Records(stream.Span{Incarnation: state.Incarnation, From: from, To: state.End},
		func(r stream.Record) bool {
			if state.HasCopy() && r.Start == state.OwnStart { // An erase of the source must be able to change it.
				return true
			}
			at := r.Time()
			if at > g.Now && at <= g.ClockRepairs.Peak() { // It was written before the time of the log was set back.
				at = g.ClockRepairs.To
			}
			if at > s.cutoff {
				s.oldest = min(s.oldest, at)
				return false
			}
			if !r.IsArchived() { // A restored backup can contain trimmed records without an extent.
				to.add(name, state, &r)
			}
			return !to.isFull()
		})
}

func (s *selection) isFull() bool {
	return s.bytesLeft <= 0 || s.records >= stream.ObjectRecordsMax || len(s.parts) >= stream.ObjectExtentsMax
}

func (s *selection) add(name stream.Name, state *stream.State, r *stream.Record) {
	if n := len(s.parts); n == 0 || !s.parts[n-1].canGrow(state.Incarnation, r, s.extentBytes) {
		s.parts = append(s.parts, Part{Name: name, ContentType: state.ContentType, Inherited: state.Inherited,
			Span: stream.Span{Incarnation: state.Incarnation, From: r.Start}})
	}
	p, header := &s.parts[len(s.parts)-1], r.Archived()
	p.Span.To, p.Checksum = r.End(), stream.ExtentChecksum(p.Checksum, r.Data)
	start := len(s.data) - len(p.Data) // p is the last part.
	s.data = append(s.data, r.Data...)
	p.Records, p.Data = append(p.Records, header), s.data[start:]
	s.bytesLeft -= len(header) + len(r.Data)
	s.records++
}

func (p *Part) canGrow(incarnation uint64, r *stream.Record, bytesMax int) bool {
	return p.Span.Incarnation == incarnation && p.Span.To == r.Start && len(p.Data)+len(r.Data) <= bytesMax
}
