package httpapi

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/folders"
	"mainstem/internal/cors"
	"mainstem/stream"
)

// bodyBytesCeiling is the highest allowed value of Config.BodyBytesMax. An entry of the Raft log
// must be able to contain an append of this size.
const bodyBytesCeiling = 32 << 20

// Config configures a Server. A zero value selects the documented default.
type Config struct {
	BasePath string // path below which streams are served; /v1/stream
	// Aliases are further paths that serve the same streams. nil selects /streams and /v1/streams, and an
	// empty slice disables aliases. An alias that overlaps BasePath is ignored.
	Aliases []string
	// PublicURL is the scheme and host with which clients reach the cluster. By default it is taken
	// from each request.
	PublicURL string
	// CORSOrigins are the origins whose web pages may send requests, such as https://*.example.com. "localhost" stands for
	// all pages on the visitor's own machine, and "*" for all pages. nil selects "*" with an Authenticator, and "localhost"
	// without one. An empty slice permits only the server's own origin.
	CORSOrigins []string

	LongPollTimeout      time.Duration // until a long-poll without data ends; 30 s
	SSEReconnectInterval time.Duration // lifetime of an SSE connection, reduced by a random part of up to 10 %; 60 s
	SSEKeepAlive         time.Duration // between two comments on an SSE connection; 15 s
	SlowReaderTimeout    time.Duration // for which a client may receive nothing of a response; 30 s
	// NoLeaderGrace is the time without contact to a leader after which reads return local data
	// without a leader; 2 s.
	NoLeaderGrace time.Duration
	// CutOffTimeout is the time without a leader after which live reads end, unless NoLeaderGrace is longer. It must
	// exceed the time of an election. Default: 5 s, or more if the node has longer timeouts for Raft.
	CutOffTimeout      time.Duration
	TTLRenewalInterval time.Duration // between two batches of TTL renewals; 1 s
	// ElectionTime returns how long the disks may need for an election. CutOffTimeout is at least three times as long. A node
	// sets it.
	ElectionTime func() time.Duration

	// Limits of one request.

	BodyBytesMax    int64 // length of the body, at most 32 MiB; 10 MiB
	ChunkBytes      int   // data in the response to a read, unless a single append is larger; 1 MiB
	NameBytesMax    int   // length of the name of a new stream, at most 1024; 1024
	NameSegmentsMax int   // segments in the name of a new stream; no limit

	// Limits of all requests together. Requests above a limit are rejected.

	LiveReadersMax   int   // concurrent long-polls and SSE connections; 100000
	FolderReadersMax int   // SSE connections that follow a folder; 10000
	InFlightBytesMax int64 // memory of write requests without a response; 64 MiB
	OutgoingBytesMax int64 // memory of response data that clients have not received yet; 128 MiB

	// Limits of one client. Requests above a limit are rejected. Clients with the permission admin
	// may have any number of subscriptions.

	ClientRequestsPerSecond int   // no limit
	ClientBytesPerSecond    int64 // bytes of request and response bodies, except SSE; no limit
	ClientSubscriptionsMax  int   // subscriptions of the client; no limit
	StreamSubscriptionsMax  int   // subscriptions to one stream, or with the same pattern; no limit
	// UserRequestsMax limits the live readers of one signed-in user, and separately the other unfinished requests. A
	// tenth of it may follow folders. By default, users have only the limits of all clients.
	UserRequestsMax int
	ConnectionsMax  int // of the listener, if it has a limit; clients see it among their limits

	// Rules apply to streams by their names. Only the first rule that matches a name applies.
	Rules []StreamRule
	// Quotas limit what folders store. Only the first one that matches a folder applies to it.
	Quotas []FolderQuota

	// StateOffsets adds offsets to the events of the State Protocol.
	StateOffsets bool
	// DisableCompression makes reads ignore Accept-Encoding.
	DisableCompression bool

	Authenticator Authenticator // nil permits everything to all clients
	Gate          Gate          // nil: the node always serves clients
	// ListingSecret returns a secret with at least 128 random bits. It encrypts positions in
	// listings and signs tickets, so it must be the same on all nodes. By default it is random.
	ListingSecret func() string

	Subscriptions Subscriptions // nil disables subscriptions
	Webhooks      Webhooks      // required with Subscriptions
	// DeliveryErrors returns the last errors of webhooks by the number of the subscription. nil: they are unknown.
	DeliveryErrors func(context.Context) map[uint64]string

	Tier Tier // required if the database can have archived data

	EraseProgress EraseProgress   // nil: no erase has a status
	Vitals        *vitals.Monitor // nil: the use of the limits and the refused clients are not reported

	// Damaged is closed when the local database is damaged and must not be read any more.
	Damaged <-chan struct{}

	// AsyncConns takes SSE connections from net/http, so that an idle connection needs no
	// goroutine. If it is nil, net/http serves them.
	AsyncConns AsyncConns
	// HasOwnPort states that no other handler in this process routes or checks the requests of the server.
	HasOwnPort bool

	Now     func() time.Time     // time.Now
	Jitter  func(max int) int    // returns a random number from 0 to max-1; math/rand/v2
	Log     *slog.Logger         // nothing is logged
	Tracer  trace.Tracer         // requests are not traced
	Metrics *prometheus.Registry // registers the metrics; a new registry
}

// Validate returns an error that names the invalid field.
func (c Config) Validate() error {
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"LongPollTimeout", c.LongPollTimeout},
		{"SSEReconnectInterval", c.SSEReconnectInterval},
		{"SSEKeepAlive", c.SSEKeepAlive},
		{"SlowReaderTimeout", c.SlowReaderTimeout},
		{"NoLeaderGrace", c.NoLeaderGrace},
		{"CutOffTimeout", c.CutOffTimeout},
		{"TTLRenewalInterval", c.TTLRenewalInterval},
	} {
		if d.value < 0 {
			return fmt.Errorf("httpapi: %s is %v; use a positive duration, or 0 for the default", d.field, d.value)
		}
	}
	for _, n := range []struct {
		field string
		value int64
	}{
		{"ChunkBytes", int64(c.ChunkBytes)},
		{"NameSegmentsMax", int64(c.NameSegmentsMax)},
		{"LiveReadersMax", int64(c.LiveReadersMax)},
		{"FolderReadersMax", int64(c.FolderReadersMax)},
		{"UserRequestsMax", int64(c.UserRequestsMax)},
		{"ConnectionsMax", int64(c.ConnectionsMax)},
		{"InFlightBytesMax", c.InFlightBytesMax},
		{"OutgoingBytesMax", c.OutgoingBytesMax},
		{"ClientRequestsPerSecond", int64(c.ClientRequestsPerSecond)},
		{"ClientBytesPerSecond", c.ClientBytesPerSecond},
		{"ClientSubscriptionsMax", int64(c.ClientSubscriptionsMax)},
		{"StreamSubscriptionsMax", int64(c.StreamSubscriptionsMax)},
	} {
		if n.value < 0 {
			return fmt.Errorf("httpapi: %s is %d; use a positive number, or 0 for the default", n.field, n.value)
		}
	}
	if c.BodyBytesMax < 0 || c.BodyBytesMax > bodyBytesCeiling {
		return fmt.Errorf("httpapi: BodyBytesMax is %d; use 1 to %d, or 0 for 10 MiB", c.BodyBytesMax, bodyBytesCeiling)
	}
	if c.NameBytesMax < 0 || c.NameBytesMax > stream.NameBytesMax {
		return fmt.Errorf("httpapi: NameBytesMax is %d; use 1 to %d, or 0 for the maximum",
			c.NameBytesMax, stream.NameBytesMax)
	}
	for _, origin := range c.CORSOrigins {
		if err := new(cors.Origins).Add(origin); err != nil {
			return fmt.Errorf("httpapi: CORSOrigins: %w", err)
		}
	}
	if err := validateAliases(c.Aliases); err != nil {
		return fmt.Errorf("httpapi: Aliases: %w", err)
	}
	if _, err := compileRules(c.Rules); err != nil {
		return fmt.Errorf("httpapi: Rules: %w", err)
	}
	if _, err := compileQuotas(c.Quotas); err != nil {
		return fmt.Errorf("httpapi: Quotas: %w", err)
	}
	if c.BasePath == "" {
		return nil
	}
	return validateBasePath(c.BasePath)
}

// validateBasePath requires a canonical path, so that the server can compare it with the beginning
// of the path of a request as it was sent.
func validateBasePath(base string) error {
	if !strings.HasPrefix(base, "/") {
		return fmt.Errorf("httpapi: BasePath %q does not begin with a slash", base)
	}
	if !isPlainPath(base) {
		return fmt.Errorf("httpapi: BasePath %q is not a plain path; use a path such as /v1/stream", base)
	}
	for _, other := range []string{
		wire.LivePath, wire.ReadyPath, wire.HealthPath, wire.MetricsPath, wire.StatusPath, folders.Path,
	} {
		if other == base || strings.HasPrefix(other, base+"/") {
			return fmt.Errorf("httpapi: BasePath %q hides %s", base, other)
		}
	}
	return nil
}

// isPlainPath reports whether a path is absolute and canonical, and has no final slash and no
// wildcard of the router.
func isPlainPath(path string) bool {
	rest, ok := strings.CutPrefix(path, "/")
	name, err := stream.ParseName(rest)
	return ok && err == nil && string(name) == rest && !strings.HasSuffix(path, "/") && !strings.ContainsAny(path, ":*")
}

// WithDefaults returns c with the defaults in place of zero values.
func (c Config) WithDefaults() Config {
	c.BasePath = cmp.Or(c.BasePath, "/v1/stream")
	c.LongPollTimeout = cmp.Or(c.LongPollTimeout, 30*time.Second)
	c.SSEReconnectInterval = cmp.Or(c.SSEReconnectInterval, time.Minute)
	c.SSEKeepAlive = cmp.Or(c.SSEKeepAlive, 15*time.Second)
	c.SlowReaderTimeout = cmp.Or(c.SlowReaderTimeout, 30*time.Second)
	c.NoLeaderGrace = cmp.Or(c.NoLeaderGrace, 2*time.Second)
	c.CutOffTimeout = cmp.Or(c.CutOffTimeout, 5*time.Second)
	c.TTLRenewalInterval = cmp.Or(c.TTLRenewalInterval, time.Second)
	c.BodyBytesMax = cmp.Or(c.BodyBytesMax, 10<<20)
	c.ChunkBytes = cmp.Or(c.ChunkBytes, 1<<20)
	c.NameBytesMax = cmp.Or(c.NameBytesMax, stream.NameBytesMax)
	c.InFlightBytesMax = cmp.Or(c.InFlightBytesMax, 64<<20)
	c.OutgoingBytesMax = cmp.Or(c.OutgoingBytesMax, 128<<20)
	c.FolderReadersMax = cmp.Or(c.FolderReadersMax, 10_000)
	c.LiveReadersMax = cmp.Or(c.LiveReadersMax, 100_000)
	if c.Aliases == nil {
		c.Aliases = []string{"/streams", "/v1/streams"}
	}
	if c.CORSOrigins == nil {
		c.CORSOrigins = []string{"*"}
		if c.Authenticator == nil {
			c.CORSOrigins = []string{cors.Local}
		}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Jitter == nil {
		c.Jitter = rand.IntN
	}
	if c.ListingSecret == nil {
		random := cryptorand.Text()
		c.ListingSecret = func() string { return random }
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	return c
}
