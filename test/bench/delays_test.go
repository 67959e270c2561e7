package bench

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// These delays are typical of cloud volumes in three availability zones.
const (
	zoneRoundTrip = time.Millisecond
	volumeFsync   = 2 * time.Millisecond
)

// Nodes listen on 127.0.0.1, but advertise this host, where a relay has the same port.
const relayHost = "127.0.0.2"

func onRelayHost(addr string) string { return strings.Replace(addr, "127.0.0.1", relayHost, 1) }

// delays slow down a cluster. They are 0 until a load sets them.
type delays struct{ oneWay, fsync delay }

func (d *delays) set(roundTrip, fsync time.Duration) {
	d.oneWay.set(roundTrip / 2)
	d.fsync.set(fsync)
}

// delay is an adjustable wait. It records how long the waits really take.
type delay struct{ length, count, total atomic.Int64 }

func (d *delay) set(length time.Duration) {
	d.length.Store(int64(length))
	d.count.Store(0)
	d.total.Store(0)
}

func (d *delay) left(began time.Time) time.Duration {
	return max(0, time.Duration(d.length.Load())-time.Since(began))
}

func (d *delay) record(began time.Time) {
	d.count.Add(1)
	d.total.Add(int64(time.Since(began)))
}

// meanMs returns NaN if nothing has waited.
func (d *delay) meanMs() float64 { return float64(d.total.Load()) / float64(d.count.Load()) / 1e6 }

// checkDelays fails if a server evades a delay, for example through a direct connection or O_DSYNC. With one long delay
// at a time, no append on any node may be faster than this delay.
func checkDelays(t *testing.T, starts map[string]startFunc) {
	const long = 50 * time.Millisecond
	for _, name := range []string{delayedNodes, natsDurable, etcd} {
		t.Run(name, func(t *testing.T) {
			s := starts[name](t)
			for kind, d := range map[string][2]time.Duration{"round trip": {long, 0}, "fsync": {0, long}} {
				s.delays.set(d[0], d[1])
				r, err := runLoad(t, s, "-connections=3", "-streams=3", "-messages=3", "-read-every=0")
				if err != nil {
					t.Fatal(err)
				}
				t.Logf("with a %v %s, the fastest append took %.1f ms", long, kind, r.Rates["fastest"])
				if r.Rates["fastest"] < float64(long.Milliseconds()) {
					t.Errorf("the %s delay does not apply", kind)
				}
			}
		})
	}
}
