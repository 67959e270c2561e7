package sim

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"mainstem/stream"
)

// Base is the path below which streams are served.
const Base = "/v1/stream/"

// Headers are the headers of a request.
type Headers map[string]string

// text has the headers of an append of text.
var text = Headers{"Content-Type": "text/plain"}

// Reply is a complete response.
type Reply struct {
	Status int
	Header http.Header
	Body   string
}

// Next returns the offset in the header Stream-Next-Offset, or the zero offset.
func (r Reply) Next() stream.Offset {
	o, err := stream.ParseOffset(r.Header.Get("Stream-Next-Offset"))
	if err != nil {
		return stream.Offset{}
	}
	return o
}

// Reason returns the reason of an error response, or "".
func (r Reply) Reason() string {
	var p struct{ Reason string }
	_ = json.Unmarshal([]byte(r.Body), &p) // other responses have no reason
	return p.Reason
}

func (r Reply) String() string {
	return fmt.Sprintf("%d %s %q", r.Status, r.Header.Get("Stream-Next-Offset"), r.Body)
}

// UpToDate reports whether the response contains the end of the stream.
func (r Reply) UpToDate() bool { return r.Header.Get("Stream-Up-To-Date") == "true" }

// Closed reports whether the stream is closed.
func (r Reply) Closed() bool { return r.Header.Get("Stream-Closed") == "true" }

// Stale reports whether the response may be outdated.
func (r Reply) Stale() bool { return r.Header.Get("Stream-Staleness") != "" }

// Call sends a request and returns the complete response. After an error, the outcome of the
// request is unknown.
func (n *Node) Call(ctx context.Context, method, path string, h Headers, body string) (Reply, error) {
	res, err := n.Do(ctx, method, path, h, body)
	if err != nil {
		return Reply{}, err
	}
	b, err := io.ReadAll(res)
	if err != nil {
		return Reply{}, err
	}
	return Reply{res.Status, res.Header, string(b)}, nil
}

// requestTimeout is long enough for every response.
const requestTimeout = 40 * time.Second

// Request is Call with requestTimeout, for a path below Base.
func (n *Node) Request(method, name string, h Headers, body string) (Reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return n.Call(ctx, method, Base+name, h, body)
}

// StreamEvent is a data event, if there is one, and the control event after it.
type StreamEvent struct {
	Data     string
	HasData  bool
	Next     stream.Offset
	UpToDate bool
	Closed   bool
}

// EventStream is an SSE connection.
type EventStream struct {
	Response
	lines *bufio.Reader
}

// Follow opens an SSE connection. If the status is not 200, it returns no EventStream, and the
// response in the Reply.
func (n *Node) Follow(ctx context.Context, name, offset string) (*EventStream, Reply, error) {
	res, err := n.Do(ctx, http.MethodGet, Base+name+"?offset="+offset+"&live=sse", nil, "")
	if err != nil {
		return nil, Reply{}, err
	}
	if res.Status != http.StatusOK {
		b, err := io.ReadAll(res)
		return nil, Reply{res.Status, res.Header, string(b)}, err
	}
	return &EventStream{*res, bufio.NewReader(res)}, Reply{Status: res.Status, Header: res.Header}, nil
}

// Event returns the next control event, with the data event before it.
func (t *EventStream) Event() (e StreamEvent, err error) {
	var kind string
	var data []string
	for {
		line, err := t.lines.ReadString('\n')
		if err != nil {
			return e, err
		}
		line = strings.TrimSuffix(line, "\n")
		switch {
		case strings.HasPrefix(line, ":"), strings.HasPrefix(line, "id: "), line == "retry: 500":
		case strings.HasPrefix(line, "event: "):
			kind = line[len("event: "):]
		case strings.HasPrefix(line, "data:"):
			data = append(data, strings.TrimPrefix(line[len("data:"):], " "))
		case line != "":
			return e, fmt.Errorf("sim: invalid line %q in an event stream", line)
		case kind == "data":
			e.Data, e.HasData = strings.Join(data, "\n"), true
			kind, data = "", nil
		case kind == "control":
			return e, e.control(strings.Join(data, "\n"))
		}
	}
}

func (e *StreamEvent) control(data string) (err error) {
	var c struct {
		StreamNextOffset string
		UpToDate         bool
		StreamClosed     bool
	}
	if err := json.Unmarshal([]byte(data), &c); err != nil {
		return fmt.Errorf("sim: control event %q: %w", data, err)
	}
	e.UpToDate, e.Closed = c.UpToDate, c.StreamClosed
	e.Next, err = stream.ParseOffset(c.StreamNextOffset)
	return err
}
