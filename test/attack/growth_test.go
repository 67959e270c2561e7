package attack

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	// containerBytes is the memory limit of the Helm chart. A container ends when its resident memory
	// exceeds the limit.
	containerBytes = 1 << 30
	// growthMax is how much the cost of a load may grow at ten times the usual size.
	growthMax = 15
	// Costs below these values are noise. They count as these values.
	cpuTimeMin = 200 * time.Millisecond
	memoryMin  = 32 << 20
)

// likeContainer runs a node with the heap limit that it derives from a container of containerBytes. The
// limit of the address space only protects the machine of the test.
var likeContainer = []string{"env", fmt.Sprint("GOMEMLIMIT=", containerBytes*85/100),
	"prlimit", fmt.Sprint("--data=", 2*containerBytes)}

// cost is what a load has added to the CPU time and to the resident memory of a node.
type cost struct {
	cpuTime time.Duration
	memory  int64
}

// TestLoadsFitIntoAContainerAndGrowLinearly runs each load on a new node, at its usual size and at ten
// times that size.
func TestLoadsFitIntoAContainerAndGrowLinearly(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	harness.NeedLinux(t) // for the peak of the memory
	for name, l := range loads {
		t.Run(name, func(t *testing.T) {
			usual, large := measure(t, l, l.usual), measure(t, l, 10*l.usual)
			if large.cpuTime > growthMax*max(usual.cpuTime, cpuTimeMin) {
				t.Errorf("the CPU time grew from %v to %v", usual.cpuTime, large.cpuTime)
			}
			if large.memory > growthMax*max(usual.memory, memoryMin) {
				t.Errorf("the memory grew from %d to %d MiB", usual.memory>>20, large.memory>>20)
			}
		})
	}
}

// measure runs a load while other clients work.
func measure(t *testing.T, l load, size int) cost {
	s := newTarget(t, 1, likeContainer...)
	node, others := s.Nodes[0], newOtherClients(t, s)
	defer node.End()
	c := &loadClient{t: t, target: s,
		http: &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: loadConnections}}}
	defer c.http.CloseIdleConnections()
	if l.prepare != nil {
		l.prepare(c, size)
		checkPeak(t, node)
		node.Stop() // The load finds empty caches, and cannot reuse the memory of the preparation.
		c.http.CloseIdleConnections()
		node.Start()
		node.WaitReady()
	}
	if err := node.ForgetPeak(); err != nil {
		t.Fatal(err)
	}
	before := cost{cpuTimeOf(t, node), checkPeak(t, node)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.run(c, size)
	}()
	var failures []string
	for running := true; running; {
		select {
		case <-done:
			running = false // The other clients must also work after the load.
		default:
		}
		failures = append(failures, others.run(4*requestInterval).failures...)
	}
	if len(failures) > 0 {
		t.Errorf("size %d: %d requests of other clients failed, the first one: %s", size, len(failures), failures[0])
	}
	peak := checkPeak(t, node)
	used := cost{cpuTimeOf(t, node) - before.cpuTime, peak - before.memory}
	t.Logf("size %d: %v of CPU time, %d MiB more memory, peak %d MiB", size, used.cpuTime, used.memory>>20, peak>>20)
	return used
}

// checkPeak returns the highest resident memory of a node. It fails the test if a container would have ended.
func checkPeak(t *testing.T, n *harness.Node) int64 {
	t.Helper()
	peak, err := n.PeakMemory()
	if !n.Running() || err != nil || peak > containerBytes {
		t.Fatalf("the node used %d MiB; it runs: %v; %v", peak>>20, n.Running(), err)
	}
	return peak
}

// cpuTimeOf returns the user and system time of a node.
func cpuTimeOf(t *testing.T, n *harness.Node) (total time.Duration) {
	t.Helper()
	const tick = 10 * time.Millisecond // USER_HZ of Linux
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	_, afterName, _ := strings.Cut(string(stat), ") ")
	for _, field := range strings.Fields(afterName)[11:13] {
		ticks, err := strconv.Atoi(field)
		if err != nil {
			t.Fatal(err)
		}
		total += time.Duration(ticks) * tick
	}
	return total
}
