package writers

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const ackTimeout = 40 * time.Second

// slowRate is the number of appends per second of a load that no step of the test needs at full speed.
const slowRate = 100

// Progress counts the acknowledged appends of a load, and sets the speed of its writers. They run at full speed
// during WaitAcks and at the start of the next step, so that a fault meets many requests. While the test waits
// for the nodes, they continue slowly and leave the processors to other tests. In the soak tier, they never slow down.
type Progress struct {
	T         *testing.T
	Acked     atomic.Int64
	fastUntil atomic.Int64          // the value of Acked at which the writers slow down
	wake      chan struct{}         // has room for one signal to each writer
	Failed    atomic.Pointer[error] // first error of a writer
	Gap       harness.Gap
}

// NewProgress returns the Progress for a number of writers.
func NewProgress(t *testing.T, writers int) *Progress {
	p := &Progress{T: t, wake: make(chan struct{}, writers)}
	p.Gap.Start()
	return p
}

// Acknowledged counts an append, and waits until its writer may send the next one.
func (p *Progress) Acknowledged() {
	p.Gap.Tick()
	if p.Acked.Add(1) < p.fastUntil.Load() || tiers.Includes(tiers.Soak) {
		return
	}
	select {
	case <-p.wake:
	case <-time.After(time.Duration(cap(p.wake)) * time.Second / slowRate):
	}
}

// Hurry lets the writers send some appends at full speed.
func (p *Progress) Hurry(appends int64) {
	p.fastUntil.Store(p.Acked.Load() + appends)
	for len(p.wake) < cap(p.wake) {
		p.wake <- struct{}{}
	}
}

// WaitAcks waits until more appends are acknowledged, so that the next step of a test happens under load.
func (p *Progress) WaitAcks(more int64) {
	p.T.Helper()
	want := p.Acked.Load() + more
	p.Hurry(more)
	harness.Eventually(p.T, ackTimeout, fmt.Sprintf("%d more acknowledgements", more), func() error {
		if err := p.Failed.Load(); err != nil {
			p.T.Fatalf("a writer failed: %v", *err)
		}
		if n := p.Acked.Load(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
	p.Hurry(more)
}
