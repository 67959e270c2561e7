package bench

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"

	"mainstem/test/harness"
)

// BenchmarkPeerTLS measures the CPU time that three nodes together spend on an append from 16 writers. Nodes on loopback
// without a join token connect without TLS. docs/guides/tls.md has the command.
func BenchmarkPeerTLS(b *testing.B) {
	for _, size := range []int{256, 4 << 10, 64 << 10} {
		for _, security := range []string{"plain", "tls"} {
			b.Run(fmt.Sprintf("%dB/%s", size, security), func(b *testing.B) {
				var args []string
				if security == "tls" {
					args = []string{"--join-token-file", harness.JoinTokenIn(b, b.TempDir())}
				}
				c := harness.StartCluster(b, 3, args...)
				pids := []int{c.Nodes[0].Pid(), c.Nodes[1].Pid(), c.Nodes[2].Pid()}
				round, appends := appendRound(b, c.Leader(), size)
				before := cpuTimeOf(pids)
				for b.Loop() {
					round()
				}
				b.ReportMetric(float64((cpuTimeOf(pids)-before).Microseconds())/float64(b.N*appends), "cpu-µs/append")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// appendRound creates a stream for each writer. It returns a function in which they all append, and its number of appends.
func appendRound(b *testing.B, n *harness.Node, size int) (round func(), appends int) {
	const writers, each = 16, 50
	body := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(body)
	headers, data := harness.Headers("Content-Type", "application/octet-stream"), string(body)
	clients := make([]*harness.Client, writers)
	for i := range clients {
		clients[i] = n.Client()
		if a, err := clients[i].Create(fmt.Sprint("s", i), headers, ""); err != nil || a.Status != http.StatusCreated {
			b.Fatalf("create: %s, %v", a, err)
		}
	}
	return func() {
		var running sync.WaitGroup
		for i, client := range clients {
			running.Go(func() {
				for range each {
					if a, err := client.Append(fmt.Sprint("s", i), headers, data); err != nil || a.Status != http.StatusNoContent {
						b.Errorf("append: %s, %v", a, err)
						return
					}
				}
			})
		}
		running.Wait()
	}, writers * each
}
