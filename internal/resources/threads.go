package resources

import (
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	spareThreadCount = 2
	// spareThreadTime is how long the threads stay after they were needed, because each change pauses the process.
	spareThreadTime = 2 * time.Second
)

// SpareThreads raises GOMAXPROCS while background jobs occupy all threads that run Go code (ADR 79). Without a free
// thread, the runtime polls the network only every 10 ms. A process needs at most one SpareThreads.
type SpareThreads struct {
	normal int // value of GOMAXPROCS without the spare threads

	mu      sync.Mutex // guards the following fields
	jobs    int
	removal *time.Timer
}

// NewSpareThreads returns nil if the operator has limited the threads, with GOMAXPROCS or with a CPU quota.
// More threads would exceed a quota, and the kernel would then pause the whole process.
func NewSpareThreads() *SpareThreads {
	if os.Getenv("GOMAXPROCS") != "" || runtime.GOMAXPROCS(0) != runtime.NumCPU() {
		return nil
	}
	return &SpareThreads{normal: runtime.NumCPU()}
}

// CountJob receives 1 when a job begins, and -1 when it ends.
func (s *SpareThreads) CountJob(delta int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wereNeeded := s.areNeeded()
	s.jobs += delta
	switch {
	case s.areNeeded():
		runtime.GOMAXPROCS(s.normal + spareThreadCount)
	case wereNeeded && s.removal == nil:
		s.removal = time.AfterFunc(spareThreadTime, s.remove)
	case wereNeeded:
		s.removal.Reset(spareThreadTime)
	}
}

func (s *SpareThreads) areNeeded() bool { return s.jobs >= s.normal }

func (s *SpareThreads) remove() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.areNeeded() {
		runtime.GOMAXPROCS(s.normal)
	}
}
