package s3

import (
	"net/http"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

// The properties of the link to a store on another machine.
const (
	linkBytesPerSecond = 125e6 // 1 Gbit/s for all connections together
	linkLatency        = 20 * time.Millisecond
	linkTestBytes      = 1 << 30 // that a measurement transfers
)

// slowLink returns a fault that delays and slows down all responses of the store.
func slowLink() fault {
	limiter := rate.NewLimiter(linkBytesPerSecond, 1<<20)
	return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		time.Sleep(linkLatency)
		store.ServeHTTP(limitedWriter{w, limiter}, r)
	}
}

type limitedWriter struct {
	http.ResponseWriter
	limiter *rate.Limiter
}

func (w limitedWriter) Write(b []byte) (int, error) {
	time.Sleep(w.limiter.ReserveN(time.Now(), len(b)).Delay())
	return w.ResponseWriter.Write(b)
}

// logCatchUpOverALink measures catch-up reads when the network limits the store, and not the shared processors.
// It uses the first node, whose cache must be empty.
func (c *cluster) logCatchUpOverALink(streams []*written) {
	n := c.Nodes[0]
	n.Stop()
	n.Args = slices.Concat(n.Args, tierArgs(c.store.proxyAddr))
	n.Start()
	n.WaitReady()
	c.store.inject(slowLink())
	defer c.store.repair()
	var starts []*written
	for _, s := range streams {
		starts = append(starts, &written{name: s.name, bytes: min(s.bytes, linkTestBytes/clients)})
	}
	got := readThroughput(c.t, n, starts)
	c.t.Logf("catch-up over a link with %v and %.0f MB/s: %.0f MB/s, ratio %.2f",
		linkLatency, linkBytesPerSecond/1e6, got/1e6, got/linkBytesPerSecond)
}
