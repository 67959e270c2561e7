package request

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/problem"
)

// Operation is the kind of a request. It is a label of metrics, so clients must not be able to
// create new values.
type Operation uint8

const (
	Create Operation = iota
	Append
	Delete
	Head
	Read
	LongPoll
	SSE
	Preflight
	Subscriptions
	List
	Patch
	Shared
	Other
	operationCount
)

var operationNames = [operationCount]string{
	Create:        "create",
	Append:        "append",
	Delete:        "delete",
	Head:          "head",
	Read:          "read",
	LongPoll:      "long-poll",
	SSE:           "sse",
	Preflight:     "preflight",
	Subscriptions: "subscriptions",
	List:          "list",
	Patch:         "trim",
	Shared:        "shared",
	Other:         "other",
}

// isWrite reports whether an operation proposes commands.
func (op Operation) isWrite() bool {
	switch op {
	case Create, Append, Delete, Patch, Subscriptions, Shared:
		return true
	}
	return false
}

// isAuxiliary reports whether an operation uses no stream. Such requests have no limits and no trace
// spans.
func (op Operation) isAuxiliary() bool { return op == Preflight || op == Other }

// telemetryName returns the name of an operation in the telemetry of the Rust server.
func (op Operation) telemetryName() string {
	switch op {
	case SSE:
		return "subscribe"
	case LongPoll:
		return "poll"
	}
	return operationNames[op]
}

const (
	// statusClientClosed is the label of requests that failed because the client had disconnected.
	// It is never sent.
	statusClientClosed = 499
	statusMax          = 600
)

// metrics keeps the counters of all label values, because a lookup by label is more expensive than
// an increment.
type metrics struct {
	requests *prometheus.CounterVec
	counters [operationCount][statusMax]atomic.Pointer[prometheus.Counter] // created when first needed
	seconds  [operationCount]prometheus.Observer
	errors   *prometheus.CounterVec
	bytesIn  prometheus.Counter
	bytesOut prometheus.Counter

	disconnectedForTime, disconnectedForMemory prometheus.Counter // slow readers
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		r.MustRegister(c)
		return c
	}
	counterVec := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		r.MustRegister(c)
		return c
	}
	m := &metrics{
		requests: counterVec("mainstem_http_requests_total",
			"Completed requests, by operation and status. Status 499 means that the client disconnected early.",
			"operation", "code"),
		errors:   counterVec("mainstem_http_errors_total", "Error responses, by reason.", "reason"),
		bytesIn:  counter("mainstem_http_request_bytes_total", "Bytes of request bodies."),
		bytesOut: counter("mainstem_http_response_bytes_total", "Bytes of response bodies."),
	}
	seconds := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "mainstem_http_request_seconds",
		Help: "Time from the header of a request to the end of the response, by operation.",
		// 0.25 ms to 65 s: an append in memory, and a live read
		Buckets: prometheus.ExponentialBuckets(250e-6, 2, 19),
	}, []string{"operation"})
	r.MustRegister(seconds)
	for op, name := range operationNames {
		m.seconds[op] = seconds.WithLabelValues(name)
	}
	disconnected := counterVec("mainstem_slow_readers_disconnected_total",
		"Clients that were disconnected because they received data too slowly, by reason: deadline (timeout) "+
			"or backlog (memory).",
		"reason")
	m.disconnectedForTime = disconnected.WithLabelValues("deadline")
	m.disconnectedForMemory = disconnected.WithLabelValues("backlog")
	for _, k := range problem.All() {
		if k.IsLimit() && k.Reason != "" {
			m.errors.WithLabelValues(k.Reason) // A rate needs the value 0 before the first error.
		}
	}
	return m
}

func (m *metrics) requestEnded(op Operation, status int, duration time.Duration, bytesOut int64) {
	if status <= 0 || status >= statusMax {
		status = 0
	}
	cell := &m.counters[op][status]
	counter := cell.Load()
	if counter == nil {
		c := m.requests.WithLabelValues(operationNames[op], strconv.Itoa(status))
		counter = &c
		cell.Store(counter)
	}
	(*counter).Inc()
	m.seconds[op].Observe(duration.Seconds())
	m.bytesOut.Add(float64(bytesOut))
}

// CountSlowReader counts a response that has ended with err, if its client was too slow or had no memory.
func (p *Pipeline) CountSlowReader(err error) {
	switch {
	case errors.Is(err, ErrSlowClient):
		p.metrics.disconnectedForTime.Inc()
	case errors.Is(err, problem.ResponseMemory):
		p.metrics.disconnectedForMemory.Inc()
		p.cfg.Vitals.CountRefusal(problem.ResponseMemory.Shared)
	}
}
