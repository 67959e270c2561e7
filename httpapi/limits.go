package httpapi

import (
	"cmp"
	"math"
	"net/http"
	"net/netip"
)

const (
	// userRequestsStd is the default of Config.UserRequestsMax. A browser needs a few for each tab.
	userRequestsStd = 1000
	// folderReaderWeight is how much smaller the share of folder readers is than that of live readers.
	folderReaderWeight = 10
	// scansMax limits the requests that scan the names of streams. Each can load a block with the largest append.
	scansMax = 2
	// linkReadsMax limits the requests that collect the links of a subscription.
	linkReadsMax = 4
)

// limits holds the limits of one node for its clients. docs/design/http.md has a table of them.
type limits struct {
	requestMemory  *memoryLimit // of write requests, until the response
	responseMemory *memoryLimit // of response data that clients have not received yet
	rates          *rateLimits  // nil if disabled

	// A request without a unit of these shares is rejected.
	openRequests  *share // of users, except their live readers
	liveReaders   *share // long-polls and SSE connections
	folderReaders *share

	// A request waits for a unit of these shares.
	turns        *share // see limit_turn.go
	scans        *share
	linkReads    *share
	compressions *share
}

func newLimits(cfg Config) (*limits, error) {
	rates, err := newRateLimits(cfg)
	if err != nil {
		return nil, err
	}
	requests, live, folders := cfg.UserRequestsMax, cfg.UserRequestsMax, cfg.UserRequestsMax/folderReaderWeight
	if requests == 0 {
		requests = min(userRequestsStd, max(1, cmp.Or(cfg.ConnectionsMax, math.MaxInt)/4))
		live, folders = min(requests, cfg.LiveReadersMax/4), min(userRequestsStd/folderReaderWeight, cfg.FolderReadersMax/4)
	}
	compressors := compressorCount()
	l := &limits{
		requestMemory: newMemoryLimit(cfg.InFlightBytesMax), responseMemory: newMemoryLimit(cfg.OutgoingBytesMax),
		rates: rates,

		openRequests:  newShare(0, requests, 0),
		liveReaders:   newShare(cfg.LiveReadersMax, max(1, live), 0),
		folderReaders: newShare(cfg.FolderReadersMax, max(1, folders), 0),

		turns:        newShare(0, userTurnUnits(), 0),
		scans:        newShare(scansMax, scansMax/2, scansMax),
		linkReads:    newShare(linkReadsMax, 1, linkReadsMax),
		compressions: newShare(compressors, max(1, compressors/2), compressors),
	}
	cfg.Metrics.MustRegister(
		l.requestMemory.gauge("mainstem_in_flight_bytes", "Memory of write requests without a response."),
		l.responseMemory.gauge("mainstem_outgoing_bytes", "Memory of response data that clients have not received yet."))
	return l, nil
}

// admit applies the limits before the body of a request is read.
func (l *limits) admit(c *requestContext) error {
	if c.operation.isAuxiliary() {
		return nil
	}
	c.client = clientOf(c)
	if err := l.rates.admit(c, c.client); err != nil {
		return err
	}
	c.requestMemory.limit, c.requestMemory.client = l.requestMemory, c.client
	c.responseMemory.limit, c.responseMemory.client = l.responseMemory, c.client
	if c.client.isUser {
		if err := c.user.admit(l, c.client, c.operation, c.Request()); err != nil {
			return err
		}
	}
	if c.operation.isWrite() && c.part == nil && !c.requestMemory.claim(memoryOf(c.Request())) {
		return errRequestMemory
	}
	return nil
}

// requestMemoryMin is the memory of a write request without its body: its goroutine, headers of
// usual size, and its place in a batch.
const requestMemoryMin = 8 << 10

// memoryOf returns the memory of a write request without its body.
func memoryOf(r *http.Request) int64 {
	headers := 0
	for name, values := range r.Header {
		for _, value := range values {
			headers += len(name) + len(value)
		}
	}
	return max(requestMemoryMin, requestMemoryMin/2+int64(headers))
}

// ipv6NetworkLen is the length of the IPv6 networks that count as one client. A customer of a
// provider usually controls a whole /64 network.
const ipv6NetworkLen = 64

// client identifies the sender of a request for limits: by its credential, or by its address if the
// credential does not identify a client.
type client struct {
	credential string
	addr       netip.Addr // see ClientAddr
	isUser     bool       // see auth.Principal.IsUser
}

// String returns the name under which subscriptions of the client are stored.
func (c client) String() string {
	switch {
	case c.credential != "":
		return c.credential
	case c.addr.Is6():
		return "address " + netip.PrefixFrom(c.addr, ipv6NetworkLen).String()
	}
	return "address " + c.addr.String()
}

func clientOf(c *requestContext) client {
	if c.principal != nil && c.principal.ClientID != "" {
		return client{credential: c.principal.ClientID, isUser: c.principal.IsUser()}
	}
	return clientAt(c.Request())
}

func clientAt(r *http.Request) client {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil { // for example the address of a Unix socket
		return client{credential: "address " + r.RemoteAddr}
	}
	return client{addr: ClientAddr(at.Addr())}
}

// ClientAddr returns the address that limits use for a client: the IPv4 address, or the first 64
// bits of an IPv6 address.
func ClientAddr(addr netip.Addr) netip.Addr {
	addr = addr.Unmap().WithZone("")
	if addr.Is6() {
		addr = netip.PrefixFrom(addr, ipv6NetworkLen).Masked().Addr()
	}
	return addr
}
