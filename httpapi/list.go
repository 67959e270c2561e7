package httpapi

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"mainstem/stream"
)

const (
	listLimitStd = 100
	listLimitMax = 1000
	// listScanMax limits the streams that are read for one page, because streams that the client
	// cannot read are not part of the page.
	listScanMax = 10_000
)

// listPage is the body of a listing.
type listPage struct {
	Streams []listedStream `json:"streams"`
	// Next is the value of the parameter after for the next page. The last page has no Next. Other
	// pages may be short or empty.
	Next string `json:"next,omitempty"`
}

type listedStream struct {
	Name        stream.Name `json:"name"`
	ContentType string      `json:"content_type"`
	NextOffset  string      `json:"next_offset"`
	Closed      bool        `json:"closed"`
	CreatedAt   string      `json:"created_at"`
	SizeBytes   uint64      `json:"size_bytes"`
	LastWriteAt string      `json:"last_write_at,omitempty"`
	TTL         *uint64     `json:"ttl_seconds,omitempty"`
	ExpiresAt   string      `json:"expires_at,omitempty"`
	ForkedFrom  stream.Name `json:"forked_from,omitempty"`

	LeaseSeconds   uint64 `json:"lease_seconds,omitempty"`
	RetentionBytes uint64 `json:"retention_bytes,omitempty"`
	RetentionAge   uint64 `json:"retention_age_seconds,omitempty"`
	Compact        string `json:"compact,omitempty"`
	// Earliest is the earliest retained offset. It is set if data was removed.
	Earliest string `json:"earliest_offset,omitempty"`

	ownTail stream.Offset // zero if the stream retains no data of its own
}

// listQuery is the query of a listing.
type listQuery struct {
	prefix string
	after  stream.Name
	limit  int
}

// list responds to GET /v1/streams. The listing does not contain deleted streams that forks still
// use.
func (s *Server) list(c *requestContext) error {
	ctx := c.Request().Context()
	q, err := s.parseListQuery(c.Request())
	if err != nil {
		return err
	}
	session, err := c.newReadSession()
	if err != nil {
		return err
	}
	if err := session.waitUntilCurrent(ctx); err != nil {
		return noLeaderError(err)
	}
	page := listPage{Streams: []listedStream{}}
	scanned, last := 0, stream.Name("")
	err = s.database.List(q.prefix, q.after, func(name stream.Name, state *stream.State) bool {
		if len(page.Streams) == q.limit || scanned == listScanMax {
			page.Next = string(last)
			if !c.canRead(last) {
				page.Next = encryptPosition(s.cfg.ListingSecret(), last)
			}
			return false
		}
		scanned, last = scanned+1, name
		if !state.SoftDeleted && c.canRead(name) {
			page.Streams = append(page.Streams, c.describeStream(name, state))
		}
		return true
	})
	if err != nil {
		return err
	}
	if err := s.addLastWrites(page.Streams); err != nil {
		return err
	}
	body, err := json.Marshal(page)
	if err != nil {
		return err
	}
	h := c.Response().Header()
	h[headerContentType] = valJSON
	h[headerCacheControl] = valNoStore
	c.writeBytes(http.StatusOK, append(body, '\n'))
	return nil
}

// addLastWrites reads the time of the last append of each stream, which is not part of its state.
func (s *Server) addLastWrites(streams []listedStream) error {
	for i := range streams {
		at, err := s.database.LastWrite(streams[i].ownTail)
		if err != nil {
			return err
		}
		if at != 0 {
			streams[i].LastWriteAt = time.UnixMilli(int64(at)).UTC().Format(time.RFC3339Nano)
		}
	}
	return nil
}

// describeStream includes the source of a fork only if the client may read the source.
func (c *requestContext) describeStream(name stream.Name, s *stream.State) listedStream {
	l := listedStream{
		Name: name, ContentType: string(s.ContentType), NextOffset: s.Tail().String(), Closed: s.Closed,
		CreatedAt: time.UnixMilli(int64(s.CreatedAt)).UTC().Format(time.RFC3339Nano), ExpiresAt: s.Lifetime.ExpiresAtText(),
		RetentionBytes: s.Retention.Bytes, RetentionAge: s.Retention.Age, LeaseSeconds: s.Lease.Seconds,
	}
	l.SizeBytes = s.End - s.Earliest
	if s.End > max(s.OwnStart, s.Earliest) {
		l.ownTail = s.Tail()
	}
	if ttl, ok := s.Lifetime.TTL(); ok {
		seconds := uint64(ttl / time.Second)
		l.TTL = &seconds
	}
	if s.IsCompacted() {
		l.Compact = stream.CompactState
		l.SizeBytes += s.Compaction.Bytes
	}
	if s.IsTrimmed() {
		l.Earliest = s.EarliestOffset().String()
	}
	if s.Origin != nil && c.canRead(s.Origin.Source) {
		l.ForkedFrom = s.Origin.Source
	}
	return l
}

// parseListQuery ignores unknown parameters.
func (s *Server) parseListQuery(r *http.Request) (q listQuery, err error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return q, malformed("the query", "has an invalid escape sequence", "write a percent sign as %25")
	}
	for _, name := range []string{"prefix", "after", "limit"} {
		if len(values[name]) > 1 {
			return q, malformed("the parameter "+name, "is repeated", "send it once")
		}
	}
	if q.prefix, err = stream.ParseNamePrefix(values.Get("prefix")); err != nil {
		return q, err
	}
	if q.after, err = parsePosition(s.cfg.ListingSecret(), values.Get("after")); err != nil {
		return q, err
	}
	q.limit = listLimitStd
	if text := values["limit"]; text != nil {
		n, ok := stream.ParseInteger(text[0])
		if !ok || n < 1 || n > listLimitMax {
			return q, malformed("the parameter limit",
				"is not a number from 1 to "+strconv.Itoa(listLimitMax), "omit it for "+strconv.Itoa(listLimitStd))
		}
		q.limit = int(n)
	}
	return q, nil
}
