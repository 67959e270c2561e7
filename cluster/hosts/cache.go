package hosts

import (
	"context"
	"net"
	"sync"
	"time"
)

// lookupWait is how long a lookup may delay a connection to a known host. An election opens several connections
// within its timeout.
const lookupWait = 50 * time.Millisecond

// Resolver looks up host names. *net.Resolver implements it.
type Resolver interface {
	LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
}

// Cache keeps the last addresses of each host. They never expire, because an outage of DNS can last for any time.
type Cache struct {
	resolver Resolver

	mu    sync.Mutex // guards hosts and its values
	hosts map[string]*knownHost
}

type knownHost struct {
	addrs   []net.IPAddr
	err     error           // of the last lookup that has ended
	pending <-chan struct{} // closed when the running lookup has ended or is overdue; nil if none runs
}

type noFallbackKey struct{}

// NewCache returns an empty Cache.
func NewCache(r Resolver) *Cache { return &Cache{resolver: r, hosts: map[string]*knownHost{}} }

// WithoutFallback returns a context whose lookups use only DNS. Health checks use it to detect an outage.
func WithoutFallback(ctx context.Context) context.Context {
	return context.WithValue(ctx, noFallbackKey{}, true)
}

// Lookup queries DNS for the addresses of a host. If the query fails or is slow, Lookup returns the last known addresses
// together with the error of the last completed query. The caller must not change the slice.
func (c *Cache) Lookup(ctx context.Context, host string) ([]net.IPAddr, error) {
	c.mu.Lock()
	known := c.hosts[host]
	if known == nil || ctx.Value(noFallbackKey{}) != nil {
		c.mu.Unlock()
		return c.query(ctx, host)
	}
	if known.pending == nil {
		c.refresh(context.WithoutCancel(ctx), host, known)
	}
	pending := known.pending
	c.mu.Unlock()
	<-pending
	c.mu.Lock()
	defer c.mu.Unlock()
	return known.addrs, known.err
}

// Known returns the last known addresses of a host and the error of its last query. The caller must not change the slice.
func (c *Cache) Known(host string) ([]net.IPAddr, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.hosts[host]; known != nil {
		return known.addrs, known.err
	}
	return nil, nil
}

// query waits for DNS, and stores the addresses.
func (c *Cache) query(ctx context.Context, host string) ([]net.IPAddr, error) {
	addrs, err := c.resolver.LookupIPAddr(ctx, host)
	if err != nil || net.ParseIP(host) != nil {
		return addrs, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[host] = &knownHost{addrs: addrs}
	return addrs, nil
}

// refresh starts a lookup that outlives its callers, so that a slow name server can still replace an old address. The
// timeouts of the resolver end it. The caller holds mu.
func (c *Cache) refresh(ctx context.Context, host string, known *knownHost) {
	wait, done := context.WithTimeout(ctx, lookupWait)
	known.pending = wait.Done()
	go func() {
		defer done()
		addrs, err := c.resolver.LookupIPAddr(ctx, host)
		c.mu.Lock()
		defer c.mu.Unlock()
		known.pending, known.err = nil, err
		if err == nil {
			known.addrs = addrs
		}
	}()
}
