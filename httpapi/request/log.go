package request

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"mainstem/httpapi/problem"
)

// Record is what the metrics and the log need of a request until its end.
type Record struct {
	metrics *metrics
	log     *requestLog // nil if nothing is logged or traced
	begin   time.Time
}

// SetEnd names the reason why a live read has ended.
func (r *Record) SetEnd(reason string) {
	if r.log != nil {
		r.log.attrs = append(r.log.attrs, slog.String("ds.end_reason", reason))
	}
}

// Finish records the end of an SSE response that has continued after its handler.
func (r *Record) Finish(bytesOut int64) { r.finish(SSE, http.StatusOK, bytesOut) }

func (r *Record) finish(op Operation, status int, bytesOut int64) {
	duration := time.Since(r.begin)
	r.metrics.requestEnded(op, status, duration, bytesOut)
	r.log.end(op, status, bytesOut, duration)
}

// requestLog collects the attributes of one request for a log line at level Debug and for a trace
// span. Requests that are neither logged nor traced have a nil requestLog, so that they cause no
// allocation. All methods accept nil.
//
// otelecho and otelhttp do not support the operations of the protocol, and otelhttp wraps the response
// writer from which SSE takes the connection. The wait for a read index has no span of its own, because
// many reads share it.
type requestLog struct {
	log     *slog.Logger
	span    trace.Span // nil if the request is not traced
	attrs   []slog.Attr
	problem *problem.Kind // of the error response; nil for none
}

// startLog begins the requestLog if the request is logged or traced. If it is traced, the context of the request
// contains the span afterwards.
func (c *Context) startLog() {
	cfg, r := &c.pipeline.cfg, c.request
	logged := cfg.Log.Enabled(r.Context(), slog.LevelDebug)
	var recording trace.Span
	if cfg.Tracer != nil && !c.Operation.isAuxiliary() {
		ctx := r.Context()
		if c.route != nil { // The span of a part belongs to that of its batched request.
			ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
		}
		ctx, span := cfg.Tracer.Start(ctx, operationNames[c.Operation], trace.WithSpanKind(trace.SpanKindServer))
		c.request = r.WithContext(ctx)
		if span.IsRecording() {
			recording = span
		} else {
			span.End()
		}
	}
	if logged || recording != nil {
		c.Record.log = &requestLog{log: cfg.Log, span: recording, attrs: c.attrs()}
	}
}

func (c *Context) attrs() []slog.Attr {
	r := c.request
	attrs := []slog.Attr{
		slog.String("http.request.method", r.Method),
		slog.String("url.path", c.path()),
		slog.String("server.address", r.Host),
		slog.String("network.protocol.version", strings.TrimPrefix(r.Proto, "HTTP/")),
	}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		attrs = append(attrs, slog.String("client.address", host))
	}
	query, size := r.URL.RawQuery, r.ContentLength
	if c.route == nil {
		query, size = "", int64(c.part.BodyBytes)
	}
	if query != "" {
		attrs = append(attrs, slog.String("url.query", redactQuery(query)))
	}
	if size > 0 {
		attrs = append(attrs, slog.Int64("http.request.body.size", size))
	}
	if escaped, ok := strings.CutPrefix(c.path(), c.pipeline.cfg.Base); ok {
		if name, err := ParseName(escaped); err == nil {
			attrs = append(attrs, slog.String("ds.stream_id", string(name)))
		}
	}
	return attrs
}

func (l *requestLog) setProblem(kind *problem.Kind) {
	if l != nil {
		l.problem = kind
	}
}

// end writes the log line and ends the span.
func (l *requestLog) end(op Operation, status int, bytesOut int64, duration time.Duration) {
	if l == nil {
		return
	}
	l.attrs = append(l.attrs,
		slog.String("ds.operation", op.telemetryName()),
		slog.Int("http.response.status_code", status),
		slog.Int64("http.response.body.size", bytesOut))
	switch op {
	case SSE, LongPoll:
		l.attrs = append(l.attrs, slog.String("ds.live_mode", operationNames[op]))
	}
	reason := ""
	if l.problem != nil {
		reason = l.problem.Reason
		l.attrs = append(l.attrs,
			slog.String("ds.error_code", l.problem.Code()), slog.String("ds.error_reason", reason))
	}
	if l.span != nil {
		l.span.SetAttributes(spanAttributes(l.attrs)...)
		if status >= http.StatusInternalServerError && status != statusClientClosed {
			l.span.SetStatus(codes.Error, reason)
		}
		l.span.End()
		sc := l.span.SpanContext()
		l.attrs = append(l.attrs,
			slog.String("trace_id", sc.TraceID().String()), slog.String("span_id", sc.SpanID().String()))
	}
	l.attrs = append(l.attrs, slog.Int64("event.duration", duration.Nanoseconds()))
	l.log.LogAttrs(context.Background(), slog.LevelDebug, "request", l.attrs...)
}

func spanAttributes(attrs []slog.Attr) []attribute.KeyValue {
	list := make([]attribute.KeyValue, 0, len(attrs))
	for _, a := range attrs {
		if a.Value.Kind() == slog.KindInt64 {
			list = append(list, attribute.Int64(a.Key, a.Value.Int64()))
		} else {
			list = append(list, attribute.String(a.Key, a.Value.String()))
		}
	}
	return list
}

const redacted = "REDACTED"

// redactQuery returns a query with only the parameters of the protocol. Applications may send
// credentials in all other parameters, or as a parameter without a name.
func redactQuery(query string) string {
	var b strings.Builder
	separator := ""
	for pair := range strings.SplitSeq(query, "&") {
		b.WriteString(separator)
		separator = "&"
		key, value, hasValue := strings.Cut(pair, "=")
		if name, err := url.QueryUnescape(key); err == nil {
			key = name
		}
		switch key {
		case "offset", "live", "cursor", "limit":
			if !isProtocolValue(value) {
				value = redacted
			}
			b.WriteString(key + "=" + value)
		case "token":
			b.WriteString("token=" + redacted)
		case "":
			if hasValue {
				b.WriteString(redacted)
			}
		default:
			b.WriteString(redacted)
		}
	}
	return b.String()
}

// isProtocolValue reports whether a value is a number, an offset or a keyword of the protocol.
func isProtocolValue(value string) bool {
	switch value {
	case "-1", "now", "sse", "long-poll":
		return true
	}
	return strings.Trim(value, "0123456789_") == ""
}
