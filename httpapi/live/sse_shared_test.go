package live

import (
	"bytes"
	"context"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/httpapi/stall"
	"mainstem/stream"
)

// encodeShared returns the events of another reader, or encodes them.
func encodeShared(format eventFormat, chunk *stream.Chunk, cursor uint64) *sharedEvents {
	if e := memoOf(chunk).events(format); e != nil {
		return e
	}
	return memoOf(chunk).encode(format, chunk, cursor)
}

// Each reader receives the same text as if it had encoded the events itself.
func TestSharedEventsEqualSeparateEvents(t *testing.T) {
	for name, data := range map[string]struct {
		encoding dataEncoding
		body     string
	}{
		"text":   {textLines, "a\n streamCursor \"7\"\r\nb"},
		"json":   {jsonArray, `{"streamCursor":"7"},"}",`},
		"base64": {base64Line, "\x00\xff7"},
		"empty":  {textLines, ""},
	} {
		for _, upToDate := range []bool{false, true} {
			for _, closed := range []bool{false, true} {
				chunk := stream.Chunk{Next: stream.Offset{Incarnation: 7, Pos: 77}, Memo: new(atomic.Value)}
				if data.body != "" {
					chunk.Body = [][]byte{[]byte(data.body)}
				}
				format := eventFormat{data.encoding, upToDate, closed}
				for _, cursor := range []uint64{7, 7, 12345, 8, 0} {
					want := string(appendEvents(nil, format, &chunk, cursor))
					e := encodeShared(format, &chunk, cursor)
					got := string(e.events.text)
					if !closed && e.cursor != cursor {
						got = string(e.appendWithCursor(nil, cursor))
					}
					if got != want {
						t.Errorf("%s, up to date %v, closed %v, cursor %d: got %q, want %q", name, upToDate, closed, cursor, got, want)
					}
				}
				first := encodeShared(format, &chunk, 1)
				if first != encodeShared(format, &chunk, 2) {
					t.Errorf("%s: events of the same format are not shared", name)
				}
				if first == encodeShared(eventFormat{data.encoding, !upToDate, closed}, &chunk, 1) {
					t.Errorf("%s: events of another format are shared", name)
				}
			}
		}
	}
}

// discardConn is an http.ResponseWriter that accepts everything and counts deadlines.
type discardConn struct {
	header    http.Header
	deadlines int
}

func (d *discardConn) Header() http.Header              { return d.header }
func (d *discardConn) Write(b []byte) (int, error)      { return len(b), nil }
func (d *discardConn) WriteHeader(int)                  {}
func (d *discardConn) FlushError() error                { return nil }
func (d *discardConn) SetWriteDeadline(time.Time) error { d.deadlines++; return nil }

// newDiscardSSEConn returns an SSE connection to a discardConn, and a chunk to send.
func newDiscardSSEConn(protoMajor int, cursor uint64) (*Conn, *discardConn, *stream.Chunk) {
	l := &Readers{cfg: Config{Now: time.Now}}
	d := &discardConn{header: http.Header{}}
	var permit admit.Permit
	limits := admit.New(admit.Config{OutgoingBytesMax: 1 << 20, Metrics: prometheus.NewRegistry()})
	_ = limits.Admit(context.Background(), &permit, admit.Client{}, admit.Cost{}, nil)
	memory := &permit.ResponseMemory
	writer := stall.NewWriter(d, http.NewResponseController(d), stall.NewMeter(&http.Request{ProtoMajor: protoMajor}, 30*time.Second), nil)
	c := &Conn{
		reader:   reader{readers: l},
		stream:   follower{replica: replica.New(replica.Config{Metrics: prometheus.NewRegistry()}), memory: memory},
		writer:   &httpEventWriter{buffers: &l.buffers, WatchedWriter: &request.WatchedWriter{Memory: memory, Writer: writer}},
		encoding: jsonArray,
		cursor:   cursor,
	}
	body := append(make([]byte, 255), ',')
	return c, d, &stream.Chunk{Next: stream.Offset{Incarnation: 1, Pos: 256}, Body: [][]byte{body}, Memo: new(atomic.Value)}
}

// sendChunk encodes and writes a chunk like send, but keeps its body.
func (c *Conn) sendChunk(chunk *stream.Chunk) error {
	events, err := c.encode(chunk)
	if err != nil {
		return err
	}
	return c.writer.write(events)
}

func TestSharedEventsCauseNoAllocation(t *testing.T) {
	later := uint64(1) << 40
	for name, test := range map[string]struct {
		protoMajor int
		cursor     uint64
		memo       bool
	}{
		"shared":              {1, 0, true},
		"with a later cursor": {1, later, true},
		"not shared":          {1, 0, false},
		"over HTTP/2":         {2, 0, true},
	} {
		conn, d, chunk := newDiscardSSEConn(test.protoMajor, test.cursor)
		if conn.sendChunk(chunk); !test.memo {
			chunk.Memo = nil
		}
		d.deadlines = 0
		allocs := testing.AllocsPerRun(1000, func() {
			if conn.sendChunk(chunk) != nil {
				t.Fatal("not sent")
			}
		})
		if allocs > raceAllocs {
			t.Errorf("%s: %v allocations, want at most %v", name, allocs, raceAllocs)
		}
		if d.deadlines > 0 {
			t.Errorf("%s: got %d deadlines, want none for a client that receives data", name, d.deadlines)
		}
	}
}

func TestOnlyASecondReaderCausesSharedEvents(t *testing.T) {
	c, _, chunk := newDiscardSSEConn(1, 1<<40)
	var texts []string
	for reader := range 3 {
		events, err := c.encode(chunk)
		if err != nil || events.isShared() != (reader > 0) || (chunk.Memo.Load() == readOnce) != (reader == 0) {
			t.Fatalf("reader %d: shared is %v, %v", reader, events.isShared(), err)
		}
		texts = append(texts, string(events.text))
	}
	if texts[0] != texts[1] || texts[1] != texts[2] || readOnce.last.Load() != nil {
		t.Errorf("got the events %q", texts)
	}
}

// The memory is sufficient for two copies of the events.
func TestConcurrentReadersShareOneEncodingOfALargeAppend(t *testing.T) {
	for name, cursorStep := range map[string]uint64{"same cursor": 0, "different cursors": 1 << 40} {
		t.Run(name, func(t *testing.T) {
			first, _, chunk := newDiscardSSEConn(1, 0)
			chunk.Body = [][]byte{bytes.Repeat([]byte("1,"), 150<<10)}
			var readers, started sync.WaitGroup
			var encodings sync.Map        // by the address of their text
			memoOf(chunk).encoding.Lock() // All readers find no events, and wait.
			started.Add(32)
			for i := range uint64(32) {
				readers.Go(func() {
					c, _, _ := newDiscardSSEConn(1, 1<<40+i*cursorStep)
					*c.stream.memory = first.stream.memory.Another()
					own := *chunk
					started.Done()
					events, err := c.encode(&own)
					if err != nil || !events.holdIn(c.stream.memory) {
						t.Errorf("reader %d got no memory: %v", i, err)
						return
					}
					encodings.Store(&events.text[0], true)
					want := appendEvents(nil, eventFormat{c.encoding, own.UpToDate(), false}, &own, c.cursor)
					if string(events.text)+string(events.suffix) != string(want) {
						t.Errorf("reader %d got other events", i)
					}
				})
			}
			started.Wait()
			for range 1000 {
				runtime.Gosched()
			}
			memoOf(chunk).encoding.Unlock()
			readers.Wait()
			n := 0
			for range encodings.Range {
				n++
			}
			if n != 1 {
				t.Errorf("got %d encodings, want 1", n)
			}
		})
	}
}

// limitedConn accepts as many bytes as it has room for.
type limitedConn struct {
	AsyncConn
	room     int
	received []byte
}

func (c *limitedConn) Write(b []byte) (int, error) {
	n := min(len(b), c.room-len(c.received))
	c.received = append(c.received, b[:n]...)
	return n, nil
}

func TestAsyncWriterSendsTheSuffixAfterAnyPause(t *testing.T) {
	const want = "shared own"
	for room := range len(want) + 1 {
		c, _, _ := newDiscardSSEConn(1, 0)
		conn := &limitedConn{room: room}
		w := &asyncEventWriter{buffers: &c.readers.buffers, conn: conn, memory: c.stream.memory.Another()}
		if w.write(eventText{text: []byte(want[:6]), suffix: []byte(want[6:])}) != nil || w.isBlocked() != (room < len(want)) {
			t.Fatalf("room for %d bytes: the write failed, or blocked is %v", room, w.isBlocked())
		}
		conn.room = len(want) + 1
		if !w.flush() || w.isBlocked() || string(conn.received) != want {
			t.Fatalf("room for %d bytes: got %q, want %q", room, conn.received, want)
		}
	}
}

func BenchmarkEvent(b *testing.B) {
	for name, memo := range map[string]bool{"shared": true, "separate": false} {
		b.Run(name, func(b *testing.B) {
			conn, _, chunk := newDiscardSSEConn(1, 0)
			if !memo {
				chunk.Memo = nil
			}
			b.ReportAllocs()
			for b.Loop() {
				conn.sendChunk(chunk)
			}
		})
	}
}

// singleAppends is a Database in which each chunk is one append.
type singleAppends struct {
	replica.Database
	calls int // of EachEnd
}

func (a *singleAppends) EachAppendEnd(_ stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error {
	a.calls++
	visit(chunk.Next)
	return nil
}

func TestStateOffsetsAreAddedOnceForAllReaders(t *testing.T) {
	conn, _, chunk := newDiscardSSEConn(1, 0)
	database := &singleAppends{}
	conn.stream.replica = replica.New(replica.Config{Database: database, StateOffsets: true, Metrics: prometheus.NewRegistry()})
	chunk.ContentType = "application/json"
	body := `{"headers":{"operation":"insert"}},`
	chunk.Next.Pos, chunk.Body = uint64(len(body)), [][]byte{[]byte(body)}
	first := *chunk
	if err := conn.sendChunk(&first); err != nil {
		t.Fatal(err)
	}
	allocs := testing.AllocsPerRun(1000, func() {
		if err := conn.sendChunk(chunk); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > raceAllocs || database.calls != 1 || string(chunk.Body[0]) != body {
		t.Fatalf("%v allocations, %d calls of EachEnd, body %q; want at most %v, 1, %q", allocs, database.calls,
			chunk.Body[0], raceAllocs, body)
	}
	if text := string(memoOf(chunk).last.Load().events.text); !strings.Contains(text,
		`"offset":"0000000000000001_0000000000000035"`) {
		t.Fatalf("got %q", text)
	}
}

func TestDisabledStateOffsetsCauseNoAllocation(t *testing.T) {
	conn, _, chunk := newDiscardSSEConn(1, 0) // without a database
	chunk.ContentType = "application/json"
	if n := testing.AllocsPerRun(1000, func() { _, _ = conn.stream.replica.AddStateOffsets("s", chunk, conn.stream.memory) }); n != 0 {
		t.Fatalf("got %v allocations, want none", n)
	}
}
