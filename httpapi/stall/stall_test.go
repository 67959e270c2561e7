package stall_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"mainstem/httpapi/stall"
)

// blockedConn is a response whose write blocks until a deadline ends it, as with a large buffer in the kernel.
type blockedConn struct {
	*httptest.ResponseRecorder
	acked   atomic.Uint64
	aborted chan struct{}
}

func (c *blockedConn) HasLeft() bool { return false }
func (c *blockedConn) Acked() uint64 { return c.acked.Load() }

func (c *blockedConn) Write([]byte) (int, error) {
	<-c.aborted
	return 0, os.ErrDeadlineExceeded
}

func (c *blockedConn) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() {
		close(c.aborted)
	}
	return nil
}

func TestAcknowledgedBytesKeepABlockedWriteAlive(t *testing.T) {
	const timeout, steps = 30 * time.Second, 10
	// With HTTP/2, the bytes can belong to another response.
	for version, want := range map[int]time.Duration{1: steps*20*time.Second + timeout, 2: timeout} {
		synctest.Test(t, func(t *testing.T) {
			c := &blockedConn{ResponseRecorder: httptest.NewRecorder(), aborted: make(chan struct{})}
			r := httptest.NewRequestWithContext(stall.WithSocket(t.Context(), c), "GET", "/", nil)
			r.ProtoMajor = version
			go func() {
				for range steps {
					time.Sleep(20 * time.Second)
					c.acked.Add(100)
				}
			}()
			reported, begin := 0, time.Now()
			w := stall.NewWriter(c, http.NewResponseController(c), stall.NewMeter(r, timeout), func(n int) { reported += n })
			w.Begin()
			_, err := w.Write([]byte("x"))
			if took := time.Since(begin); err == nil || !w.End() || took < want || took > want+timeout/4 {
				t.Errorf("HTTP/%d: got %v after %v, want a stall after %v", version, err, took, want)
			}
			if version == 1 && reported != steps*100 {
				t.Errorf("got reports of %d bytes, want %d", reported, steps*100)
			}
			time.Sleep(time.Hour) // for the goroutine
		})
	}
}

func TestEndedWriterDoesNotKeepItsResponseInMemory(t *testing.T) {
	// The runtime removes stopped timers when they come first, or when they are a quarter of all timers.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // Each processor has its own timers.
	for range 1000 {
		defer time.AfterFunc(200*time.Millisecond, func() {}).Stop()
	}
	response := httptest.NewRecorder()
	kept := weak.Make(response)
	meter := stall.NewMeter(httptest.NewRequest("GET", "/", nil), time.Minute)
	w := stall.NewWriter(response, http.NewResponseController(response), meter, nil)
	w.Begin()
	w.End()
	if runtime.GC(); kept.Value() != nil {
		t.Error("the response is still in memory")
	}
}
