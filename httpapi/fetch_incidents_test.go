package httpapi_test

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var incidentSeeds = flag.Uint64("incident-seeds", 1, "number of seeds for TestConsumerIncidents")

// The rules of the failure policy interact, so these scenes test them together, with the default settings.
func TestConsumerIncidents(t *testing.T) {
	for name, incident := range map[string]func(*simulation){
		"database outage":               databaseOutage,
		"rate limit":                    rateLimit,
		"rate limit without a delay":    rateLimitWithoutADelay,
		"crash loop":                    crashLoop,
		"endless crash loop":            endlessCrashLoop,
		"kill during a backlog":         killDuringABacklog,
		"kill before a long queue":      killBeforeALongQueue,
		"two kills":                     twoKillsBeforeALongQueue,
		"many bad streams":              manyBadStreams,
		"failures after a deploy":       failuresBesideADeadWorker,
		"CPU-bound handlers":            cpuBoundHandlers,
		"failures beside a long job":    failuresBesideALongJob,
		"worker that fails at once":     func(m *simulation) { brokenWorker(m, simTick, 100) },
		"worker that fails slowly":      func(m *simulation) { brokenWorker(m, 10*time.Second, 100) },
		"worker that fails one job":     func(m *simulation) { brokenWorker(m, simTick, 1) },
		"worker that always asks first": brokenWorkerBesidePollers,
		"bad message":                   badMessageBesideFullWorkers,
	} {
		for variant := range 4 * *incidentSeeds {
			workers, isExclusive, seed := 1+2*int(variant&1), variant&2 != 0, variant/4
			t.Run(fmt.Sprintf("%s/workers=%d,exclusive=%t,seed=%d", name, workers, isExclusive, seed), func(t *testing.T) {
				withGroup(t, fetchGroup, func(g *testGroup) {
					m := &simulation{testGroup: g, Rand: rand.New(rand.NewPCG(seed, 13)), isExclusive: isExclusive, crashesMax: simCrashesMax}
					for id := range workers {
						m.workers = append(m.workers, &simWorker{id: id, cancel: func() {}})
					}
					incident(m)
					m.equal(slices.DeleteFunc(m.deadLetters, func(key string) bool { return key == "poison8:3" }), "[]")
				})
			})
		}
	}
}

func (s *simStream) is(prefix string) bool { return strings.HasPrefix(s.name, prefix) }

func (m *simulation) wantNoFailingWorker() {
	m.Helper()
	m.equal(slices.Contains(membersOf(m.status()["workers"], "failing"), any(true)), false)
}

func databaseOutage(m *simulation) {
	m.handler = func(*simWorker, *simStream) simCall { return simCall{fails: m.now < 5*time.Minute} }
	m.add("account", 30, 5)
	m.run(5 * time.Minute)
	m.finish(m.add("new", 30, 1), 5*time.Second)
	m.finish(m.streams, 80*time.Second)
}

const rateWindow = 30 * time.Second

// limitRate allows 100 calls in each window, and counts the calls by window.
func (m *simulation) limitRate(choosesDelay bool) map[time.Duration]int {
	calls := map[time.Duration]int{}
	m.handler = func(*simWorker, *simStream) (call simCall) {
		calls[m.now/rateWindow]++
		call.fails = calls[m.now/rateWindow] > 100
		if call.fails && choosesDelay {
			call.retryAfter = rateWindow - m.now%rateWindow
		}
		return call
	}
	return calls
}

func rateLimit(m *simulation) {
	calls := m.limitRate(true)
	m.add("mail", 100, 20)
	m.run(rateWindow / 2)
	m.wantNoFailingWorker()
	m.equal(calls[0], 200) // one refusal for each stream
	m.finish(m.streams, 19*rateWindow)
}

func rateLimitWithoutADelay(m *simulation) {
	m.limitRate(false)
	m.finish(m.add("mail", 100, 5), 12*rateWindow)
}

// addPoison returns the valid streams around one whose fourth message kills its worker.
func (m *simulation) addPoison() (valid []*simStream) {
	m.handler = func(_ *simWorker, s *simStream) simCall {
		if s.is("poison") {
			return simCall{kills: s.next == 3}
		}
		if s.crashes > 2 {
			m.Fatalf("the valid message of %+v has paid for too many crashes", *s)
		}
		return simCall{takes: m.about(2 * time.Second)}
	}
	valid = m.add("valid", 8, 2)
	m.add("poison", 1, 6)
	return slices.Concat(valid, m.add("valid", 30, 2))
}

func crashLoop(m *simulation) {
	m.addPoison()
	m.finish(m.streams, 20*time.Minute)
	m.equal(m.deadLetters, "[poison8:3]")
}

// endlessCrashLoop has no dead letters, like a projection.
func endlessCrashLoop(m *simulation) {
	m.crashesMax = math.MaxInt
	m.finish(m.addPoison(), 20*time.Minute)
}

// killOne returns the streams of a killed worker when their leases have expired.
func (m *simulation) killOne() (held []*simStream) {
	m.run(time.Second / 2)
	w := m.busyWorker()
	for _, b := range w.batches {
		held = append(held, b.of)
	}
	m.kill(w, time.Second)
	m.run(29 * time.Second)
	return held
}

func killDuringABacklog(m *simulation) {
	m.handler = func(*simWorker, *simStream) simCall { return simCall{} }
	m.add("order", 96, 1000)
	mean := func(streams []*simStream) (n float64) {
		for _, s := range streams {
			n += float64(s.next) / float64(len(streams))
		}
		return n
	}
	held := m.killOne()
	before := mean(m.streams)
	m.run(25 * time.Second)
	if got, all := mean(held), mean(m.streams)-before; got < 0.8*all || got > 1.6*all {
		m.Fatalf("the streams of the killed worker advanced by %.0f messages, and the average stream by %.0f", got, all)
	}
}

func killBeforeALongQueue(m *simulation) {
	m.handler = func(*simWorker, *simStream) simCall { return simCall{takes: m.about(2 * time.Second)} }
	m.add("job", 2000, 1)
	m.finish(m.killOne(), 8*time.Second)
}

// After the second kill, the streams are suspects and take turns. They must still not wait for the whole queue.
func twoKillsBeforeALongQueue(m *simulation) {
	var held []*simStream
	m.handler = func(_ *simWorker, s *simStream) simCall {
		return simCall{takes: m.about(2 * time.Second), kills: s.crashes == 1 && s == held[0]}
	}
	m.add("job", 1000, 1)
	held = m.killOne()
	m.finish(held, 85*time.Second)
}

func failBadStreams(_ *simWorker, s *simStream) simCall {
	if s.is("bad") {
		return simCall{fails: true}
	}
	return simCall{takes: time.Minute}
}

func manyBadStreams(m *simulation) {
	m.handler = failBadStreams
	m.add("long", 1, 1)
	m.run(time.Second)
	m.add("bad", 200, 1)
	m.finish(m.add("later", 10, 1), 65*time.Second)
}

// failuresBesideADeadWorker has an idle worker that a deploy has left behind, and that still counts as healthy.
func failuresBesideADeadWorker(m *simulation) {
	m.handler = failBadStreams
	m.fetch("dead").has()
	m.add("bad", 40, 1)
	m.finish(m.add("later", 1, 1), 65*time.Second)
}

// cpuBoundHandlers has so few streams that they all fit into one worker.
func cpuBoundHandlers(m *simulation) {
	m.handler = func(w *simWorker, _ *simStream) simCall {
		return simCall{takes: simTick * time.Duration(len(w.batches))}
	}
	m.run(time.Second)
	limit := 75 * time.Second
	if !m.isExclusive {
		limit /= time.Duration(len(m.workers))
	}
	m.finish(m.add("video", 12, 50), limit)
}

func failuresBesideALongJob(m *simulation) {
	m.handler = func(_ *simWorker, s *simStream) simCall {
		if s.is("bad") {
			return simCall{takes: 10 * time.Second, fails: true}
		}
		return simCall{takes: time.Minute}
	}
	m.add("bad", 3, 1)
	m.add("long", 1, 1)
	m.run(11 * time.Second)
	m.finish(m.add("later", 10, 1), 65*time.Second)
}

// brokenWorker fails all calls of the first worker. If it is alone, it recovers after a minute.
func brokenWorker(m *simulation, takes time.Duration, jobs int) {
	failures := 0
	m.handler = func(w *simWorker, _ *simStream) simCall {
		if w.isBroken {
			failures++
			return simCall{takes: m.about(takes), fails: true}
		}
		return simCall{takes: m.about(3 * time.Second)}
	}
	m.workers[0].isBroken = true
	for _, w := range m.workers[1:] {
		w.restartsAt = simTick
	}
	m.add("job", jobs, 1)
	if len(m.workers) == 1 {
		m.run(time.Minute)
		m.workers[0].isBroken = false
		m.finish(m.streams, 100*time.Second)
		return
	}
	m.finish(m.streams, 30*time.Second+4*takes)
	if failures > 3+jobs/2 {
		m.Fatalf("the broken worker has used up %d attempts", failures)
	}
}

// Only the broken worker waits for work, so it would win each race for the one job.
func brokenWorkerBesidePollers(m *simulation) {
	for _, w := range m.workers[1:] {
		w.polls = true
	}
	brokenWorker(m, simTick, 1)
}

func badMessageBesideFullWorkers(m *simulation) {
	m.handler = failBadStreams
	if !m.isExclusive {
		m.workers[0].restartsAt = time.Second
		m.add("long", simSlots*(len(m.workers)-1), 1)
	}
	m.run(2 * time.Second)
	m.add("bad", 1, 1)
	m.run(10 * time.Second)
	m.wantNoFailingWorker()
	m.finish(m.add("later", 15, 1), 62*time.Second)
}
