package fsm_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

func cpuNanoseconds(b *testing.B, clock int32) float64 {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		b.Fatal(err)
	}
	return float64(t.Nano())
}

// BenchmarkAnswers reports the CPU time of an append to a stream with a producer, a TTL, a lease and a
// watcher: in the goroutine that applies, and in the whole process.
func BenchmarkAnswers(b *testing.B) {
	const anEntry = 100
	for _, streams := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(streams, " streams"), func(b *testing.B) {
			n := openNodeWith(b, storage.Config{Dir: b.TempDir(), CacheBytes: 64 << 20, MemTableBytes: 32 << 20},
				fsm.Config{BackgroundCommits: true})
			defer n.WaitCommitted()
			next, lifetime := 0, ttl(b, "3600")
			apply := func() float64 {
				n.index, n.now = n.index+1, n.now+1
				var commands []stream.Command
				for range anEntry {
					name := stream.Name(fmt.Sprintf("answers/%08d", next*7919%streams))
					if next < streams {
						c := create(name, "")
						c.Lifetime, c.Lease = lifetime, &stream.LeaseRequest{Seconds: 30}
						commands = append(commands, c)
						n.Watch(name)
					} else {
						c := add(name, `{"type":"text-delta","id":"0123456789abcdef","delta":"some words of an answer"}`)
						c.Producer = &stream.Producer{ID: "writer", Seq: uint64(next/streams - 1)}
						commands = append(commands, c)
					}
					next++
				}
				l := entry(n.index, n.now, commands...)
				stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
				start := cpuNanoseconds(b, unix.CLOCK_THREAD_CPUTIME_ID)
				results := n.ApplyBatch([]*raft.Log{l})
				took := cpuNanoseconds(b, unix.CLOCK_THREAD_CPUTIME_ID) - start
				if rej := results[0].([]stream.Result)[0].Rejection; rej != nil {
					b.Fatal(rej)
				}
				return took
			}
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for next < 2*streams {
				apply()
			}
			applying, start := 0.0, cpuNanoseconds(b, unix.CLOCK_PROCESS_CPUTIME_ID)
			for b.Loop() {
				applying += apply()
			}
			b.ReportMetric(applying/float64(b.N*anEntry), "applying-ns/append")
			b.ReportMetric((cpuNanoseconds(b, unix.CLOCK_PROCESS_CPUTIME_ID)-start)/float64(b.N*anEntry), "process-ns/append")
		})
	}
}

// BenchmarkManyStreams reports the CPU time of a 1 KiB message in the goroutine that applies, including its share of fetches
// and trims. docs/guides/capacity.md derives the ceiling of a cluster from it.
func BenchmarkManyStreams(b *testing.B) {
	for _, load := range []orders{
		{name: "plain appends to 10,000 streams", streams: 10_000},
		{name: "plain appends to 100,000 streams", streams: 100_000},
		{name: "the pipeline", streams: 10_000, isPipeline: true},
		{name: "a stream per order", streams: 10_000, isPipeline: true, life: 5},
	} {
		b.Run(load.name, func(b *testing.B) {
			n := openNodeWith(b, storage.Config{Dir: b.TempDir()}, fsm.Config{BackgroundCommits: true})
			defer n.WaitCommitted()
			load.start(n)
			apply := func() (took float64) {
				l := load.nextEntry(n, 1024)
				took = -cpuNanoseconds(b, unix.CLOCK_THREAD_CPUTIME_ID)
				results := n.Apply(l)
				took += cpuNanoseconds(b, unix.CLOCK_THREAD_CPUTIME_ID)
				load.note(n, results)
				return took
			}
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for load.appended < 300_000 { // beyond the age limit, and the first filling of the filter of IDs
				apply()
			}
			applying, start := 0.0, cpuNanoseconds(b, unix.CLOCK_PROCESS_CPUTIME_ID)
			for b.Loop() {
				applying += apply()
			}
			b.ReportMetric(applying/float64(b.N*appendsPerEntry), "applying-ns/message")
			b.ReportMetric((cpuNanoseconds(b, unix.CLOCK_PROCESS_CPUTIME_ID)-start)/float64(b.N*appendsPerEntry), "process-ns/message")
		})
	}
}
