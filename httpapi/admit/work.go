package admit

import (
	"context"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/problem"
)

// A request holds the units of these pools only while it works. While it waits for its client, for memory or for a
// read index, it therefore delays no other request.

// Resource is a kind of work.
type Resource int

// The resources for Do, and those with a function of their own.
const (
	Read    Resource = iota // a chunk from the database, or a large event
	Scan                    // the states of many streams, or the links of a subscription
	Compute                 // the compression of a chunk, or the validation of a large JSON body

	logBytes
	tierBytes
	resourceCount
)

const (
	// commandBytes is what a command costs the log besides its data.
	commandBytes = 4 << 10
	// BulkBytes stands for the data of a command that changes many streams, or of many commands that a request
	// submits at once.
	BulkBytes = 256 << 10
	// loadBytesMin is what a small load costs the tier, which also limits the number of its loads.
	loadBytesMin = 256 << 10
)

// ComputeSlots returns the size of the pool Compute. Each slot can need a compressor of 3 MiB.
func ComputeSlots() int { return int(sizeFor(min(int64(runtime.GOMAXPROCS(0)), 8))) }

// sizeFor returns the size of a pool in which a client that is alone gets this many units.
func sizeFor(alone int64) int64 { return alone + (alone+shareFactor-1)/shareFactor }

// newWorkPools returns pools with which a client that is alone can keep each resource busy.
func newWorkPools(waits *prometheus.HistogramVec) (pools [resourceCount]*pool) {
	for resource, p := range [resourceCount]struct {
		name string
		size int64
	}{
		Read:      {"reads", sizeFor(max(8, int64(runtime.GOMAXPROCS(0))))},
		Scan:      {"scans", sizeFor(2)}, // Each can need 10 MB.
		Compute:   {"compute", int64(ComputeSlots())},
		logBytes:  {"log", sizeFor(12 << 20)},
		tierBytes: {"tier", 256 << 20}, // what the tier loads at once
	} {
		pools[resource] = newPool(p.size, problem.Busy, waits.WithLabelValues(p.name))
	}
	return pools
}

// Do runs work when the client has a slot. work must not wait for the client or for memory. p is nil for work on behalf
// of the node, which waits for nothing. The same holds for Submit and Load.
func Do[T any](ctx context.Context, p *Permit, resource Resource, work func() (T, error)) (T, error) {
	return use(ctx, p, resource, 1, work)
}

// Load runs a load of n bytes from the tier.
func Load[T any](ctx context.Context, p *Permit, n int64, load func() (T, error)) (T, error) {
	return use(ctx, p, tierBytes, max(n, loadBytesMin), load)
}

// Submit runs the proposal of a command with n bytes of data. The context of submit does not end when the client leaves. A client
// could otherwise fill the log with abandoned commands that count for nobody.
func Submit[T any](ctx context.Context, p *Permit, n int64, submit func(context.Context) (T, error)) (T, error) {
	return use(ctx, p, logBytes, commandBytes+n, func() (T, error) {
		if ctx.Done() == nil || ctx.Err() != nil {
			return submit(ctx)
		}
		return submit(context.WithoutCancel(ctx))
	})
}

func use[T any](ctx context.Context, p *Permit, resource Resource, n int64, work func() (T, error)) (result T, err error) {
	if p == nil || p.limits == nil {
		return work()
	}
	pool := p.limits.work[resource]
	// Three quarters leave room for others beside the largest append.
	c, err := pool.acquire(ctx, p.key, min(n, pool.aloneMax()), p.keeper)
	if err != nil {
		return result, err
	}
	defer pool.release(c)
	return work()
}
