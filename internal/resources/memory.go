package resources

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// heapShare is the part of a container's memory that the heap can use. Stacks, page tables, sockets and
	// the page cache need the rest.
	heapShare = 0.85
	// largeMachineBytes is the memory from which the usual caches fit. A smaller machine counts as a container of its
	// size. A larger one does not, because it would get lower limits for clients that it can serve.
	largeMachineBytes = 1 << 30
)

// LimitMemory sets the memory limit of the Go runtime to GOMEMLIMIT, or else to a part of the limit of
// the cgroup or of a small machine. The runtime finds the CPU limit of the cgroup by itself.
func LimitMemory(log *slog.Logger) {
	provider := func() (uint64, error) { return memoryLimit(memlimit.FromCgroup, memlimit.FromSystem) }
	limit, err := memlimit.Set(memlimit.WithRatio(heapShare), memlimit.WithProvider(provider),
		memlimit.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil { // there is no cgroup, or it cannot be read
		log.Debug("memory not limited", "err", err)
		return
	}
	log.Debug("memory limited", "bytes", limit, "processors", runtime.GOMAXPROCS(0))
}

// ContainerBytes returns the memory of the container or of a small machine, or 0 if the process has no such limit.
// GOMEMLIMIT counts as the part of this limit that LimitMemory would give to the runtime.
func ContainerBytes() int64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64/2 {
		return int64(math.Round(float64(limit) / heapShare))
	}
	if limit, err := memoryLimit(memlimit.FromCgroup, memlimit.FromSystem); err == nil && limit < math.MaxInt64/2 {
		return int64(limit)
	}
	return 0
}

// memoryLimit returns the result of cgroup, unless the machine is small and has less memory than that.
func memoryLimit(cgroup, machine memlimit.Provider) (uint64, error) {
	limit, err := cgroup()
	total, machineErr := machine()
	if machineErr == nil && total < largeMachineBytes && (err != nil || total < limit) {
		return total, nil
	}
	return limit, err
}
