package httpapi

import (
	"net/http"
	"net/netip"
	"sync/atomic"
)

// limits holds the limits of one node for its clients. A request that exceeds a limit is rejected
// and never waits, because a waiting request uses memory too.
type limits struct {
	requestMemory  *memoryLimit // of write requests, until the response
	responseMemory *memoryLimit // of response data that clients have not received yet
	rates          *rateLimits  // nil if disabled

	liveReadersMax int64
	liveReaders    atomic.Int64 // long-polls and SSE connections
	folderReaders  atomic.Int64
}

func newLimits(cfg Config) (*limits, error) {
	rates, err := newRateLimits(cfg)
	if err != nil {
		return nil, err
	}
	l := &limits{
		requestMemory: newMemoryLimit(cfg.InFlightBytesMax), responseMemory: newMemoryLimit(cfg.OutgoingBytesMax),
		rates: rates, liveReadersMax: int64(cfg.LiveReadersMax),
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
	client := clientOf(c)
	if err := l.rates.admit(c, client); err != nil {
		return err
	}
	c.requestMemory.limit, c.requestMemory.client = l.requestMemory, client
	c.responseMemory.limit, c.responseMemory.client = l.responseMemory, client
	if c.operation.isWrite() && !c.requestMemory.claim(memoryOf(c.Request())) {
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

// addLiveReader counts a live read. It returns false if the limit is reached.
func (l *limits) addLiveReader() bool {
	if l.liveReaders.Add(1) > l.liveReadersMax {
		l.liveReaders.Add(-1)
		return false
	}
	return true
}

func (l *limits) removeLiveReader() { l.liveReaders.Add(-1) }

// ipv6NetworkLen is the length of the IPv6 networks that count as one client. A customer of a
// provider usually controls a whole /64 network.
const ipv6NetworkLen = 64

// client identifies the sender of a request for limits: by its credential, or by its address if the
// credential does not identify a client.
type client struct {
	credential string
	addr       netip.Addr // see ClientAddr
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
		return client{credential: c.principal.ClientID}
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
