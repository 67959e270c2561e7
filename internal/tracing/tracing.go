package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"mainstem/internal/conditions"
	"mainstem/internal/loglimit"
)

const (
	// flushTimeout limits the time for which Close waits for the collector.
	flushTimeout = 2 * time.Second
	// errorLogInterval is the minimum time between two warnings that spans cannot be sent.
	errorLogInterval = time.Minute
)

// Config configures an Exporter.
type Config struct {
	Endpoint string   // URL of the collector, which speaks OTLP over HTTP
	Headers  []string // sent with each request; see ParseHeader
	// SampleRatio is the share of the requests that are traced, from 0 to 1.
	SampleRatio float64

	NodeID     string
	Version    string
	Log        *slog.Logger
	Conditions *conditions.List
}

// Exporter creates spans and sends them in batches. It drops spans that the collector does not accept in
// time, so that no request waits for the collector.
type Exporter struct {
	log      *slog.Logger
	client   *otlpClient
	provider *sdktrace.TracerProvider
}

// Open returns an Exporter. It replaces the global error handler of OpenTelemetry, because the library
// reports errors in no other way.
func Open(cfg Config) (*Exporter, error) {
	client, err := newOTLPClient(cfg)
	if err != nil {
		return nil, err
	}
	problems := errorLog{log: cfg.Log, warnings: loglimit.Limiter{Interval: errorLogInterval}}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(problems.handle))
	// OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES override the defaults.
	service, err := resource.Merge(resource.NewSchemaless(
		attribute.String("service.name", "mainstem"),
		attribute.String("service.version", cfg.Version),
		attribute.String("service.instance.id", cfg.NodeID),
	), resource.Environment())
	if err != nil {
		return nil, fmt.Errorf("describe the service: %w", err)
	}
	return &Exporter{log: cfg.Log, client: client, provider: sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(otlptrace.NewUnstarted(observedClient{client, cfg.Conditions})),
		sdktrace.WithSampler(newSampler(cfg.SampleRatio)),
		sdktrace.WithResource(service),
	)}, nil
}

// Tracer returns the tracer that creates the spans.
func (e *Exporter) Tracer() trace.Tracer { return e.provider.Tracer("mainstem") }

// Close sends the remaining spans. It logs an error and returns nil if the collector does not accept them.
func (e *Exporter) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	defer e.client.abort() // The SDK does not cancel an export that has begun.
	if err := e.provider.Shutdown(ctx); err != nil {
		e.log.Warn("remaining spans not sent", "err", err)
	}
	return nil
}

// observedClient reports the result of each batch.
type observedClient struct {
	*otlpClient
	conditions *conditions.List
}

// UploadTraces implements otlptrace.Client.
func (c observedClient) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	err := c.otlpClient.UploadTraces(ctx, spans)
	if errors.Is(err, errAdvice) { // The collector has accepted the spans.
		c.conditions.End(conditions.TracesFailing, "")
	} else {
		c.conditions.Observe(conditions.TracesFailing, "", err)
	}
	return err
}

// errorLog logs errors of OpenTelemetry. Most of them have level Debug, because a collector that is away
// causes an error for each batch.
type errorLog struct {
	log      *slog.Logger
	warnings loglimit.Limiter
}

func (l *errorLog) handle(err error) {
	level, message := slog.LevelDebug, "spans not sent"
	switch {
	case errors.Is(err, errAdvice):
		message = "collector warns about spans"
	case errors.Is(err, resource.ErrPartialResource):
		message = "OTEL_RESOURCE_ATTRIBUTES is invalid"
	}
	if l.warnings.Allow(message) {
		level = slog.LevelWarn
	}
	l.log.Log(context.Background(), level, message, "err", err)
}
