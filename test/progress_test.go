package test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
)

// slowRate is the number of appends per second of a load that no step of the test needs at full speed.
const slowRate = 100

// progress counts the acknowledged appends of a load, and sets the speed of its writers. They run at full speed
// during waitAcks and at the start of the next step, so that a fault meets many requests. While the test waits
// for the nodes, they continue slowly and leave the processors to other tests. With -soak, they never slow down.
type progress struct {
	t         *testing.T
	acked     atomic.Int64
	fastUntil atomic.Int64          // the value of acked at which the writers slow down
	wake      chan struct{}         // has room for one signal to each writer
	failed    atomic.Pointer[error] // first error of a writer
	gap       harness.Gap
}

func newProgress(t *testing.T, writers int) *progress {
	p := &progress{t: t, wake: make(chan struct{}, writers)}
	p.gap.Start()
	return p
}

// acknowledged counts an append, and waits until its writer may send the next one.
func (p *progress) acknowledged() {
	p.gap.Tick()
	if p.acked.Add(1) < p.fastUntil.Load() || harness.Soak() {
		return
	}
	select {
	case <-p.wake:
	case <-time.After(time.Duration(cap(p.wake)) * time.Second / slowRate):
	}
}

// hurry lets the writers send some appends at full speed.
func (p *progress) hurry(appends int64) {
	p.fastUntil.Store(p.acked.Load() + appends)
	for len(p.wake) < cap(p.wake) {
		p.wake <- struct{}{}
	}
}

// waitAcks waits until more appends are acknowledged, so that the next step of a test happens under load.
func (p *progress) waitAcks(more int64) {
	p.t.Helper()
	want := p.acked.Load() + more
	p.hurry(more)
	harness.Eventually(p.t, ackTimeout, fmt.Sprintf("%d more acknowledgements", more), func() error {
		if err := p.failed.Load(); err != nil {
			p.t.Fatalf("a writer failed: %v", *err)
		}
		if n := p.acked.Load(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
	p.hurry(more)
}
