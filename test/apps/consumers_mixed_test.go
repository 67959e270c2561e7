package apps

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// mixedGroup is one subscription with a worker in each language.
type mixedGroup struct {
	scene
	cluster      *harness.Cluster
	book         *orderBook
	urls         []string
	leaseSeconds int
	workers      map[string]*runningConsumer // by language
	handle       func(consumerEvent) bool
	traps        sync.Map       // from a message to the function that replaces handle for its first call
	rewinds      map[string]int // the number of events before the last rewind of each stream
}

func TestConsumersOfAllLanguagesShareASubscription(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	t.Logf("-consumer-seed=%d", *consumerSeed)
	cluster, audit := harness.NewCluster(t, 3), new(leaseAudit)
	var urls []string
	for i, node := range cluster.Nodes {
		if i == 0 { // Its workers read by offset.
			node.Args = slices.Concat(node.Args, harness.AuthServiceArgs(t, ""))
		} else { // A node with access control needs a join token, which all others must have too.
			node.Args = slices.Concat(node.Args, []string{"--join-token-file", harness.JoinTokenIn(t, filepath.Dir(node.LogPath))})
		}
		urls = append(urls, serveProxy(t, node.Addr, audit))
	}
	cluster.Start()
	cluster.WaitReady()
	var processes []*consumerProcess
	for _, language := range consumerLanguages {
		processes = append(processes, startConsumerProcess(t, language))
	}
	newMixedGroup(t, cluster, urls, "calm").runWithoutFaults(processes)
	newMixedGroup(t, cluster, urls, "bad").runWithFaults(processes, audit, tiers.Includes(tiers.Release))
	audit.check(t)
}

// The workers of the previous release are replaced one by one, and then the deploy is rolled back.
func TestConsumersDeployBesideThePreviousRelease(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.NeedHistory(t)
	root, dir := harness.Root(t), t.TempDir()
	harness.Output(t, root, "git", "archive", "--output", filepath.Join(dir, "sdk.tar"), "cd8817d4:sdk/js", "src", "package.json")
	harness.Output(t, dir, "tar", "-xf", "sdk.tar")
	harness.Output(t, dir, "ln", "-s", filepath.Join(root, "sdk/js/node_modules"))
	node := strings.TrimSpace(harness.Output(t, root, "bash", "sdk/js/setup.sh", "node"))
	cluster := harness.StartCluster(t, 3)
	g := newMixedGroup(t, cluster, cluster.URLs(), "deploy")
	old := []string{"old-1", "old-2"}
	for _, name := range old {
		g.join(runConsumerProcess(t, name, exec.Command(node, "consumers.mjs", filepath.Join(dir, "src/index.ts"))))
	}
	g.book.write(40)
	g.verify()
	for i, language := range consumerLanguages {
		_, release := g.trap() // The new worker finds a lease.
		g.join(startConsumerProcess(t, language))
		g.awaitWorkers(len(old) + i + 1 - i/2)
		g.book.write(10)
		release()
		g.book.write(20)
		if i%2 == 1 {
			g.leave(g.workers[old[i/2]], func() {})
		}
	}
	g.rewind(g.book.name(0)) // Both versions must have the same keys.
	g.verify()
	g.join(g.workers[old[0]].process)
	for _, language := range consumerLanguages {
		g.book.write(20)
		g.leave(g.workers[language], func() {})
	}
	g.book.write(20)
	g.verify()
	g.checkOneCallPerStream()
}

func newMixedGroup(t *testing.T, cluster *harness.Cluster, urls []string, name string) *mixedGroup {
	c := clusterClient(t, cluster)
	return &mixedGroup{
		scene:   scene{T: t, consumerLog: new(consumerLog), name: name, url: cluster.Leader().URL(), client: c},
		cluster: cluster, book: newOrderBook(t, c, name), urls: urls, handle: workBriefly,
		workers: map[string]*runningConsumer{}, rewinds: map[string]int{},
	}
}

func workBriefly(e consumerEvent) (fails bool) {
	time.Sleep(time.Duration(diceOf(e)%40) * time.Millisecond)
	return false
}

// runWithoutFaults deploys each worker once. No message may be handled twice.
func (g *mixedGroup) runWithoutFaults(processes []*consumerProcess) {
	g.book.write(60)
	gate := make(chan struct{})
	g.handle = func(e consumerEvent) bool { return g.waitFor(gate) || workBriefly(e) }
	for _, p := range processes {
		g.join(p)
	}
	g.await(g.T, 2*len(processes), "call", "") // All slots of all languages are in use.
	close(gate)
	for _, p := range processes {
		g.book.write(10)
		g.leave(g.workers[p.language], func() {})
		g.join(p)
	}
	g.verify()
	for _, w := range g.workers {
		g.leave(w, func() {})
	}
	g.equal("the number of calls", len(g.of("call", "")), len(g.book.before))
}

// runWithFaults causes each fault in a random order, while messages arrive and some calls fail.
func (g *mixedGroup) runWithFaults(processes []*consumerProcess, audit *leaseAudit, isLong bool) {
	g.leaseSeconds = 4
	g.handle = func(e consumerEvent) bool { return workBriefly(e) || e.Attempt == 1 && diceOf(e)%59 == 0 }
	g.book.write(40)
	for _, p := range processes {
		g.join(p)
	}
	g.await(g.T, 1, "call", "")
	faults := map[string]func(){
		"kill": g.killWorker, "freeze": g.freezeWorker, "deploy": g.deployWorker, "failover": g.killLeader,
		"skip": g.skipMessage, "trim": g.trimStream, "erase": g.eraseStream, "rewind": g.rewindStream,
	}
	plan := slices.Sorted(maps.Keys(faults))
	if isLong {
		plan = slices.Repeat(plan, 4)
	}
	g.book.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	g.Log("faults:", plan)
	for _, name := range plan {
		audit.toLose.Store(1 + g.book.random.Int64N(3))
		g.book.write(10)
		faults[name]()
	}
	g.book.write(10)
	g.verify()
}

func (g *mixedGroup) killWorker() {
	e, release := g.trap()
	e.by.process.kill()
	g.join(startConsumerProcess(g.T, e.by.process.language))
	g.awaitTakeover(e)
	release()
}

// The worker resumes in the middle of a batch that another worker has taken.
func (g *mixedGroup) freezeWorker() {
	e, release := g.trap()
	g.check(e.by.process.cmd.Process.Signal(syscall.SIGSTOP))
	g.book.write(5)
	g.awaitTakeover(e)
	release()
	g.check(e.by.process.cmd.Process.Signal(syscall.SIGCONT))
}

func (g *mixedGroup) deployWorker() {
	e, release := g.trap()
	g.leave(e.by, release)
	g.join(e.by.process)
}

func (g *mixedGroup) killLeader() {
	_, release := g.trap()
	leader := g.cluster.Leader()
	leader.Kill()
	release()
	g.book.write(5)
	leader.Start()
	leader.WaitReady()
	g.url = g.cluster.Leader().URL()
}

func (g *mixedGroup) skipMessage() {
	e, release := g.trap()
	defer release()
	e.Kind = "skip"
	g.add(e)
	g.operate("/skip", e.Stream, client.AtIndex(e.Index+1))
}

func (g *mixedGroup) rewindStream() {
	e, release := g.trap()
	defer release()
	g.rewind(e.Stream)
}

func (g *mixedGroup) trimStream() {
	e, release := g.trap()
	defer release()
	offset := g.book.writeTo(e.Stream, 2)
	delete(g.book.streams, e.Stream)
	g.book.writeTo(e.Stream, 3)
	_, err := g.client.Trim(g.Context(), e.Stream, offset)
	g.check(err)
}

// A new stream takes the name while the old one is still leased.
func (g *mixedGroup) eraseStream() {
	e, release := g.trap()
	defer release()
	for _, err := range g.client.DeleteFolder(g.Context(), path.Dir(e.Stream)+"/", client.DeleteFolderOptions{Erase: true}) {
		g.check(err)
	}
	delete(g.book.streams, e.Stream)
	g.book.writeTo(e.Stream, 3)
}

func (g *mixedGroup) rewind(stream string) {
	g.rewinds[stream] = g.add(consumerEvent{Kind: "rewind"})
	g.operate("/rewind", stream, client.Start)
}

// operate moves a cursor. On a slow machine, a lease can expire and a retry can overtake a skip, which is then rejected.
func (g *mixedGroup) operate(action, stream, offset string) {
	c, body := harness.NewClient(g.url), fmt.Sprintf(`{"stream":%q,"offset":%q}`, stream, offset)
	defer c.CloseIdle()
	harness.Eventually(g, stepTimeout, action, func() error {
		a, err := c.Do(g.Context(), http.MethodPost, "/v1/stream/__ds/subscriptions/"+g.name+action,
			harness.Headers("Content-Type", "application/json"), strings.NewReader(body))
		if err == nil && a.Status >= http.StatusMultipleChoices && (action != "/skip" || !strings.Contains(string(a.Body), "has not moved")) {
			return errors.New(a.String())
		}
		return err
	})
}

// trap appends three messages to a random stream, and holds the call for the second one until release.
func (g *mixedGroup) trap() (e consumerEvent, release func()) {
	gate, count := make(chan struct{}), len(g.of("trap", ""))
	g.traps.Store(len(g.book.before)+2, func(e consumerEvent) bool {
		e.Kind = "trap"
		g.add(e)
		<-gate
		return false
	})
	g.book.writeTo(g.book.pick(), 3)
	return g.await(g.T, count+1, "trap", "")[count], func() { close(gate) }
}

func (g *mixedGroup) awaitTakeover(of consumerEvent) {
	harness.Eventually(g, stepTimeout, "the takeover", func() error {
		if !slices.ContainsFunc(g.of("success", of.Stream), func(e consumerEvent) bool { return e.Message == of.Message }) {
			return fmt.Errorf("message %d of the %s worker is not done", of.Message, of.by.process.language)
		}
		return nil
	})
}

// join starts a worker at a random node.
func (g *mixedGroup) join(p *consumerProcess) {
	i := g.book.random.IntN(len(g.urls))
	s := consumerSettings{
		Name: g.name, Pattern: g.name + "/*/orders", URLs: slices.Concat(g.urls[i:], g.urls[:i]),
		Shared: true, Concurrency: 2, LeaseSeconds: g.leaseSeconds,
	}
	g.workers[p.language] = p.start(g.T, g.consumerLog, s, func(e consumerEvent) bool {
		if trap, ok := g.traps.LoadAndDelete(e.Message); ok {
			return trap.(func(consumerEvent) bool)(e)
		}
		return g.handle(e)
	})
}

// leave stops a worker, and calls meanwhile before it waits for the end.
func (g *mixedGroup) leave(w *runningConsumer, meanwhile func()) {
	ends := len(g.of("end", ""))
	w.stop()
	meanwhile()
	g.await(g.T, ends+1, "end", "")
}

// verify waits until the remaining messages of each stream have succeeded in order since its last rewind.
func (g *mixedGroup) verify() {
	g.Helper()
	harness.Eventually(g, stepTimeout, "all messages", func() error {
		g.consumerLog.mu.Lock()
		defer g.consumerLog.mu.Unlock()
		for name, missing := range g.book.streams {
			for _, e := range g.events[g.rewinds[name]:] {
				if len(missing) > 0 && e.Message == missing[0] && (e.Kind == "success" || e.Kind == "skip") {
					missing = missing[1:]
				}
			}
			if len(missing) > 0 {
				return fmt.Errorf("%s lacks %v", name, missing)
			}
		}
		return nil
	})
	g.book.check(g.name, g.consumerLog)
	for _, e := range g.of("end", "") {
		g.equal("the error of the "+e.by.process.language+" worker", e.Text, "")
	}
}

// checkOneCallPerStream needs a run in which each call succeeds or is cancelled.
func (g *mixedGroup) checkOneCallPerStream() {
	g.consumerLog.mu.Lock()
	defer g.consumerLog.mu.Unlock()
	isRunning := map[string]bool{}
	for _, e := range g.events {
		switch e.Kind {
		case "call":
			g.equal("two workers have "+e.Stream, isRunning[e.Stream], false)
			isRunning[e.Stream] = true
		case "success", "cancel":
			isRunning[e.Stream] = false
		}
	}
}
