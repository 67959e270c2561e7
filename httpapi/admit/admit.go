package admit

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/problem"
)

// Config has the limits of a node. httpapi.Config describes them, and sets their defaults.
type Config struct {
	ClientRequestsPerSecond int
	ClientBytesPerSecond    int64
	UserRequestsMax         int
	ConnectionsMax          int
	LiveReadersMax          int
	FolderReadersMax        int
	BodyBytesMax            int64
	InFlightBytesMax        int64
	OutgoingBytesMax        int64

	Now     func() time.Time // for the rates
	Metrics prometheus.Registerer
}

// Limits is safe for concurrent use.
type Limits struct {
	rates                         *rates
	places                        *places
	requestMemory, responseMemory *memoryPool
	work                          [resourceCount]*pool
	windows                       *pool // see body.go
	largestBody                   int64
}

// New returns the limits of a node without requests.
func New(cfg Config) *Limits {
	waits := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "mainstem_limit_wait_seconds",
		Help:    "Time for which requests have waited because their client had used its share of a limit.",
		Buckets: []float64{0.001, 0.01, 0.1, 1, 10, 60},
	}, []string{"limit"})
	l := &Limits{
		rates:          newRates(cfg),
		places:         newPlaces(cfg),
		requestMemory:  newMemoryPool(cfg.InFlightBytesMax, problem.RequestMemory, waits.WithLabelValues("request_memory")),
		responseMemory: newMemoryPool(cfg.OutgoingBytesMax, problem.ResponseMemory, waits.WithLabelValues("response_memory")),
		work:           newWorkPools(waits),
	}
	l.largestBody = min(cfg.BodyBytesMax+bodyOverheadBytes, l.requestMemory.aloneMax())
	l.windows = newPool(ConnectionWindowBytes/10*9, nil, nil)
	cfg.Metrics.MustRegister(waits,
		l.requestMemory.gauge("mainstem_in_flight_bytes", "Memory of write requests without a response."),
		l.responseMemory.gauge("mainstem_outgoing_bytes", "Memory of response data that clients have not received yet."))
	return l
}

// Cost is what a request needs before its body is read.
type Cost struct {
	Requests   int        // 0 if another request has counted for this one
	Connection Connection // nil if it has no limit, or if the request is a part of another one
	BodyBytes  int64      // for the byte rate; 0 if the length is unknown, see Permit.CountBytes
	Memory     int64      // of a write without its body, see WriteMemory
}

// Keeper looks after a request while it waits.
type Keeper interface {
	// KeepAlive renews the lease of the sender.
	KeepAlive()
	// HasLeft reports whether the client has disconnected. The context of a request with an unread body does not show that.
	HasLeft() bool
}

// Permit is what one request holds of the limits. Only one goroutine at a time uses it. The zero value is the permit
// of a request without limits, which may claim no memory.
type Permit struct {
	RequestMemory  Memory // of a write, until the response
	ResponseMemory Memory // of data that the client has not received yet

	limits *Limits
	client Client
	key    clientKey
	keeper Keeper       // may be nil
	rates  *clientRates // nil if the client has none

	holders        [placeKinds]*holder // of its places, until it becomes a live reader
	connection     Connection          // may be nil
	ownsConnection bool                // see Connection.Claim
	body           body
}

// Admit fills the zero Permit p, or returns the limit that refuses the request. The caller releases p in both cases.
// keeper may be nil.
func (l *Limits) Admit(ctx context.Context, p *Permit, who Client, cost Cost, keeper Keeper) error {
	p.limits, p.client, p.key, p.keeper = l, who, who.key(), keeper
	p.RequestMemory.pool, p.RequestMemory.client = l.requestMemory, p.key
	p.ResponseMemory.pool, p.ResponseMemory.client = l.responseMemory, p.key
	p.rates = l.rates.of(who)
	if p.rates != nil {
		if err := l.rates.admit(p.rates, cost); err != nil {
			return err
		}
	}
	if err := p.takeForRequest(cost); err != nil || cost.Memory == 0 {
		return err
	}
	return p.ClaimBody(ctx, cost.Memory)
}

// KeepWhileWaiting replaces the keeper of the request.
func (p *Permit) KeepWhileWaiting(keeper Keeper) { p.keeper = keeper }

// Client returns the sender of the request.
func (p *Permit) Client() Client { return p.client }

// Detached returns a permit for the work of a live reader after the end of its request. It is valid only for Do.
func (l *Limits) Detached(of *Memory) *Permit { return &Permit{limits: l, key: of.client} }

// Release returns all that the request holds, except the place of a live reader.
func (p *Permit) Release() {
	p.endGrowth()
	p.RequestMemory.Release()
	p.ResponseMemory.Release()
	p.releasePlaces()
}
