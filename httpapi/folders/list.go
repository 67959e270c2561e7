package folders

import (
	"time"

	"mainstem/auth"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// listPage is the body of a listing.
type listPage struct {
	Streams  []listedStream `json:"streams"`
	Prefixes []stream.Name  `json:"prefixes,omitempty"` // the folders
	// Next is the value of the parameter after for the next page. The last page has no Next. Other
	// pages may be short or empty.
	Next string `json:"next,omitempty"`

	end stream.Name // the further pages have only streams after this name
}

// listedStreamBytes estimates the length of a listedStream in JSON, without its texts.
const listedStreamBytes = 300

// memory estimates the memory of a page together with its JSON.
func (p *listPage) memory() (n int) {
	for i := range p.Streams {
		l := &p.Streams[i]
		n += listedStreamBytes + len(l.Name) + len(l.ContentType) + len(l.ForkedFrom) + l.Labels.jsonBytes()
	}
	for _, folder := range p.Prefixes {
		n += len(folder)
	}
	return 2 * n
}

type listedStream struct {
	Name        stream.Name `json:"name"`
	ContentType string      `json:"content_type"`
	NextOffset  string      `json:"next_offset"`
	Closed      bool        `json:"closed"`
	CloseReason string      `json:"close_reason,omitempty"`
	CloseCause  string      `json:"close_cause,omitempty"`
	CloseWill   bool        `json:"close_will,omitempty"`
	Labels      labelObject `json:"labels"`
	CreatedAt   string      `json:"created_at"`
	SizeBytes   uint64      `json:"size_bytes"`
	LastWriteAt string      `json:"last_write_at,omitempty"`
	stream.Settings
	ForkedFrom   stream.Name `json:"forked_from,omitempty"`
	LeaseSeconds uint64      `json:"lease_seconds,omitempty"`
	// Earliest is the earliest retained offset. It is set if data was removed.
	Earliest string   `json:"earliest_offset,omitempty"`
	Actions  []string `json:"actions,omitempty"`
}

// page returns a complete page, and reserves its memory. It runs in a scan.
func (l *listRequest) page() (listPage, error) {
	page, err := l.scan()
	if err != nil {
		return page, err
	}
	if !l.Permit.ResponseMemory.Reserve(page.memory()) {
		return page, problem.ResponseMemory
	}
	return page, nil
}

// scan returns one page. It lists a folder at the first stream in it that the client may read, and then continues
// after the folder.
func (l *listRequest) scan() (page listPage, err error) {
	q := &l.query
	page.Streams, page.end = []listedStream{}, afterAllNames
	if q.forkedFrom != "" {
		source, _, err := l.database.Info(q.forkedFrom)
		if err != nil {
			return page, err
		}
		q.source = source.Incarnation
	}
	scanned, labelsBytes, last, encryptLast := 0, 0, stream.Name(""), true
	ranges := l.readableRanges(q.prefix)
	for from, restart := q.after, true; restart && err == nil; {
		restart = false
		err = l.listRanges(ranges, from, func(name stream.Name, state *stream.State) bool {
			if len(page.Streams)+len(page.Prefixes) == q.limit || scanned == listScanMax || labelsBytes >= pageLabelsBytesMax {
				page.end = last
				if page.Next = string(last); encryptLast {
					page.Next = encryptPosition(l.api.Secret(), last)
				}
				return false
			}
			folder := q.folderOf(name)
			scanned++
			last = name
			// after=a/ skips the folder a/. The position of a stream with the name a/ is therefore encrypted.
			encryptLast = !l.CanRead(name) || name == folder || name.IsRetired()
			switch {
			case !l.selects(name, state):
			case folder == "":
				page.Streams = append(page.Streams, l.describeStream(name, state))
				labelsBytes += labelObject(state.Labels).jsonBytes()
			default:
				page.Prefixes = append(page.Prefixes, folder)
				last, encryptLast = folder, false
				from, restart = folder+afterAllNames, true
			}
			return !restart
		})
	}
	return page, err
}

// selects reports whether a stream belongs to the result for this client.
func (l *listRequest) selects(name stream.Name, s *stream.State) bool {
	q := &l.query
	if q.forkedFrom != "" && (s.Origin == nil || s.Origin.SourceIncarnation != q.source || !l.CanRead(q.forkedFrom)) {
		return false
	}
	if q.openLabel != "" && !s.Closed && s.Labels.Get(q.openLabel) == "" {
		return false
	}
	return !s.SoftDeleted && l.CanRead(name) && matchesAll(q.labels, s.Labels)
}

// describeStream includes the source of a fork only if the client may read the source.
func (l *listRequest) describeStream(name stream.Name, s *stream.State) listedStream {
	listed := listedStream{
		Name: name, ContentType: string(s.ContentType), NextOffset: s.Tail().String(), Closed: s.Closed,
		CreatedAt: formatTime(s.CreatedAt), Settings: s.Settings(), LeaseSeconds: s.Lease.Seconds,
		CloseReason: s.CloseReason.String(), CloseCause: s.ReasonForReaders().Cause(), CloseWill: s.CloseReason.EndsWithWill(),
		Labels: labelObject(s.Labels), SizeBytes: sizeOf(s),
	}
	if at := lastWriteOf(s); at != 0 {
		listed.LastWriteAt = formatTime(at)
	}
	if l.query.actions {
		listed.Actions = permittedActions(l.Principal, name)
	}
	if s.IsTrimmed() {
		listed.Earliest = s.EarliestOffset().String()
	}
	if s.Origin != nil && l.CanRead(s.Origin.Source) {
		listed.ForkedFrom = s.Origin.Source
	}
	return listed
}

func formatTime(t stream.Time) string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339Nano) }

func sizeOf(s *stream.State) uint64 {
	if s.IsCompacted() {
		return s.End - s.Earliest + s.Compaction.Bytes
	}
	return s.End - s.Earliest
}

// lastWriteOf returns the time of the last append, or 0 if the stream retains no data of its own.
func lastWriteOf(s *stream.State) stream.Time {
	if s.End <= max(s.OwnStart, s.Earliest) {
		return 0
	}
	return s.WrittenAt
}

// permittedActions returns what a client may do with an existing stream. p is nil without access control.
func permittedActions(p *auth.Principal, name stream.Name) (actions []string) {
	for _, a := range []auth.Action{auth.Read, auth.Append, auth.Close, auth.Delete} {
		if p == nil || p.Can(a, name) {
			actions = append(actions, a.String())
		}
	}
	return actions
}
