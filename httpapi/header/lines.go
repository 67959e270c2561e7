package header

import (
	"net/http"
	"strconv"
	"strings"

	"mainstem/stream"
)

// Lines are headers of a response in the form of HTTP/1.1. Each one begins with a line end. The names are canonical and
// differ, and no value comes from the client.
type Lines []byte

// Add adds a header.
func (l *Lines) Add(name, value string) { *l = append(l.begin(name), value...) }

// AddNumber adds a header with a number.
func (l *Lines) AddNumber(name string, n uint64) { *l = strconv.AppendUint(l.begin(name), n, 10) }

// AddTail adds the state of a stream after a write.
func (l *Lines) AddTail(out *stream.Outcome) {
	*l = out.Next.AppendTo(l.begin(NextOffset))
	if out.NextIndex.IsSet() {
		*l = out.NextIndex.AppendTo(l.begin(NextIndex))
	}
	if out.Closed {
		l.Add(Closed, True[0])
	}
}

func (l *Lines) begin(name string) []byte {
	return append(append(append(*l, "\r\n"...), name...), ": "...)
}

// MoveTo sets the headers in h, and empties l. All values share two allocations.
func (l *Lines) MoveTo(h http.Header) {
	if len(*l) == 0 {
		return
	}
	text := string((*l)[len("\r\n"):])
	values := make([]string, 0, strings.Count(text, "\n")+1)
	for line := range strings.SplitSeq(text, "\r\n") {
		name, value, _ := strings.Cut(line, ": ")
		values = append(values, value)
		h[name] = values[len(values)-1 : len(values) : len(values)]
	}
	*l = (*l)[:0]
}

// Direct has the headers of a request and of its response without maps.
type Direct struct {
	Request  Fields
	Response Lines
}
