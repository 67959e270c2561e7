package gossip_test

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestAProbeNamesTheProtocolThatFails(t *testing.T) {
	t.Parallel()
	a, b := startGossip(t, "a", "k"), startGossip(t, "b", "k")
	onlyTCP, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer onlyTCP.Close()
	for addr, want := range map[string]string{b.Addr(): "", onlyTCP.Addr().String(): "TCP works, but UDP is blocked"} {
		for start := time.Now(); ; { // Under load, a probe can time out.
			err := a.Probe(t.Context(), "b", addr)
			if want == "" && err == nil || want != "" && err != nil && strings.HasPrefix(err.Error(), want) {
				break
			}
			if time.Since(start) > time.Minute {
				t.Fatalf("%s: got %v, want %q", addr, err, want)
			}
		}
	}
}

func TestASeedWithAnotherJoinTokenIsNamed(t *testing.T) {
	t.Parallel()
	a, b := startGossip(t, "a", "k"), startGossip(t, "b", "o")
	if err := a.Start(a.me, []string{b.Addr()}); err != nil {
		t.Fatal(err)
	}
	for start := time.Now(); !strings.Contains(strings.Join(a.SeedFailures(), ""), b.Addr()+": its join token differs"); {
		if time.Sleep(10 * time.Millisecond); time.Since(start) > time.Minute {
			t.Fatalf("got %q", a.SeedFailures())
		}
	}
}
