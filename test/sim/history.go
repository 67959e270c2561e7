package sim

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"mainstem/stream"
)

// Kind is the kind of an operation.
type Kind string

// The kinds of operations.
const (
	Create Kind = "create"
	Append Kind = "append"
	Close  Kind = "close"
	Delete Kind = "delete"
	Erase  Kind = "erase"
	Head   Kind = "head"
	Trim   Kind = "trim" // to Op.From
	Read   Kind = "read" // from Op.From, once
	Poll   Kind = "poll" // long-poll from Op.From
	Event  Kind = "sse"  // one event of an SSE connection that has read up to Op.From

	Page       Kind = "page"  // the response sets Op.From
	Label      Kind = "label" // a write with labels
	ReadLabels Kind = "read labels"
	Resolve    Kind = "position" // the response sets Op.From
)

// Op is an operation as its client saw it.
type Op struct {
	Client int
	Kind   Kind
	Stream string
	Node   string
	At     time.Duration // of the call, since the history began
	Call   int64         // order of all calls and returns
	Return int64

	Data     string `json:",omitempty"` // appended bytes, as the stream stores them
	Producer string `json:",omitempty"`
	Seq      int    `json:",omitempty"` // of the producer, from 0
	Source   string `json:",omitempty"` // of a fork
	Position string `json:",omitempty"` // that the request resolves or sets
	Labels   string `json:",omitempty"` // that the request changes or reads
	From     stream.Offset

	Status     int
	Reason     string `json:",omitempty"`
	Err        string `json:",omitempty"` // the outcome is unknown to the client
	Next       stream.Offset
	Index      string        `json:",omitempty"`
	NextIndex  string        `json:",omitempty"`
	Body       string        `json:",omitempty"` // read bytes, as the stream stores them
	UpToDate   bool          `json:",omitempty"`
	Closed     bool          `json:",omitempty"`
	Stale      bool          `json:",omitempty"`
	Earliest   stream.Offset // earliest retained offset of a trimmed stream
	Resolved   bool          `json:",omitempty"` // the response is a redirect to From, or a private read from there
	FirstEvent bool          `json:",omitempty"` // it is the first event of an SSE connection, which needs a read index
}

func (o *Op) String() string {
	return fmt.Sprintf("client %d at %v: %s %s at %s, from %v: %d %s %s next %v", o.Client, o.At, o.Kind, o.Stream,
		o.Node, o.From, o.Status, o.Reason, o.Err, o.Next)
}

// Outcome is the outcome of a write, as far as its client can see.
type Outcome int

// The outcomes of a write.
const (
	Unknown Outcome = iota // it may have been applied, or may still be applied
	Succeeded
	Rejected // it was not applied and never will be
)

// Outcome returns the outcome of a write.
func (o *Op) Outcome() Outcome {
	switch {
	case o.Status >= 200 && o.Status < 300:
		return Succeeded
	case o.Status >= 400 && o.Status < 500, o.Status == 503 && o.Reason == "NOT_WRITTEN":
		return Rejected
	}
	return Unknown
}

// History records the operations of all clients.
type History struct {
	begin time.Time

	mu       sync.Mutex // guards the fields below
	sequence int64
	ops      []*Op

	// Final has the content of each stream on each node at the end, without faults.
	Final map[string]map[string]Final
	// Errors has the errors that were found while the history was recorded.
	Errors []string
}

// Final is the complete content of a stream.
type Final struct {
	Begin   uint64 // position of Body; 0 unless the stream was trimmed
	Body    string
	Next    stream.Offset
	Closed  bool
	Deleted bool
}

// NewHistory returns an empty history that begins now.
func NewHistory() *History {
	return &History{begin: time.Now(), Final: map[string]map[string]Final{}}
}

// Begin records the start of an operation. Its client can change the Op until it calls End.
func (h *History) Begin(o *Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sequence++
	o.Call, o.At = h.sequence, time.Since(h.begin)
	h.ops = append(h.ops, o)
}

// End records the end of an operation.
func (h *History) End(o *Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sequence++
	o.Return = h.sequence
}

// Errorf records an error.
func (h *History) Errorf(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Errors = append(h.Errors, fmt.Sprintf(format, args...))
}

// Ops returns all operations in the order of their start. Call it when no client runs any more.
func (h *History) Ops() []*Op { return h.ops }

// Save writes a file with one operation in each line.
func (h *History) Save(path string) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := bufio.NewWriter(f)
	enc := json.NewEncoder(w)
	for _, o := range h.ops {
		if err := enc.Encode(o); err != nil {
			return err
		}
	}
	for _, text := range h.Errors {
		if err := enc.Encode(map[string]string{"Error": text}); err != nil {
			return err
		}
	}
	return w.Flush()
}
