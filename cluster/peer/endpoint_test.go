package peer

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/loglimit"
)

func TestAnotherClusterIsLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		e := &Endpoint{
			cfg:      Config{Membership: onlyClusterA{}, Log: slog.New(slog.NewTextHandler(&log, nil))},
			refusals: loglimit.Limiter{Interval: refusalLogInterval},
		}
		c, _ := net.Pipe()
		defer c.Close()
		for range 20 {
			e.logRefusal(c, Hello{From: "n2", ClusterID: "B"}, errors.New("refused"))
			time.Sleep(refusalLogInterval / 10)
		}
		if got := strings.Count(log.String(), "a node of another cluster was refused"); got != 2 {
			t.Fatalf("got %d warnings in two intervals, want 2", got)
		}
	})
}
