package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/client"
	"mainstem/test/applications/scenario"
)

const shelves = 40

// move stores some items in one append.
func move(c *client.Client, stream string, items ...string) {
	ctx, name := context.Background(), "teams/"+stream
	_, _, err := c.Create(ctx, name, client.CreateOptions{ContentType: jsonType})
	scenario.Must(err)
	scenario.Value(c.Append(ctx, name, scenario.Value(json.Marshal(items)), client.AppendOptions{ContentType: jsonType}))
}

// A worker consumes the streams in teams/NAME with its own client.
type worker struct {
	stop  context.CancelFunc
	ended chan error

	mu    sync.Mutex
	items []string
	infos []client.MessageInfo
}

func startWorker(name string, book func(context.Context, string) error, options client.ConsumeOptions) *worker {
	ctx, stop := context.WithCancel(context.Background())
	w := &worker{stop: stop, ended: make(chan error, 1)}
	handle := func(ctx context.Context, item string, info client.MessageInfo) error {
		if err := book(ctx, item); err != nil {
			return err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.items, w.infos = append(w.items, item), append(w.infos, info)
		return nil
	}
	go func() {
		c := connect()
		defer c.Close()
		w.ended <- client.Consume(ctx, c, name, "teams/"+name+"/*", handle, options)
	}()
	return w
}

func (w *worker) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.items)
}

func (w *worker) stopAfter(count int) []string {
	until(func() bool { return w.count() >= count || len(w.ended) > 0 })
	w.stop()
	scenario.Must(<-w.ended)
	return w.items
}

func accept(context.Context, string) error { return nil }

func until(condition func() bool) {
	for !condition() {
		time.Sleep(20 * time.Millisecond)
	}
}

func checkBacklog(c *client.Client) {
	want := map[string]string{}
	for shelf := range shelves {
		move(c, fmt.Sprint("backlog/", shelf), "a", "b")
		move(c, fmt.Sprint("backlog/", shelf), "c")
		want[fmt.Sprint("teams/backlog/", shelf)] = "0 a false;1 b false;2 c true;"
	}
	var begun atomic.Int64
	gate := make(chan struct{})
	w := startWorker("backlog", func(context.Context, string) error {
		begun.Add(1)
		<-gate
		return nil
	}, client.ConsumeOptions{})
	until(func() bool { return begun.Load() >= 16 })
	time.Sleep(200 * time.Millisecond) // A 17th call gets time to begin.
	scenario.Check("16 streams are handled at once", begun.Load(), 16)
	close(gate)
	seen, keys := map[string]string{}, map[string]bool{}
	for i, item := range w.stopAfter(3 * shelves) {
		info := w.infos[i]
		seen[info.Stream] += fmt.Sprintf("%d %s %t;", info.Index, item, info.UpToDate)
		if regexp.MustCompile(fmt.Sprintf("^%s:[^:]+:%d$", info.Stream, info.Index)).MatchString(info.Key) {
			keys[info.Key] = true
		}
	}
	scenario.Check("a backlog arrives in order", seen, want)
	scenario.Check("each message has its own key, with its stream and index", len(keys), 3*shelves)

	scenario.Must(c.Delete(context.Background(), "teams/backlog/7"))
	move(c, "backlog/7", "new")
	w = startWorker("backlog", accept, client.ConsumeOptions{FromNow: true})
	scenario.Check("a restart continues at the cursors", w.stopAfter(1), []string{"new"})
	scenario.Check("a new stream with an old name has new keys", keys[w.infos[0].Key], false)
	w = startWorker("backlog", accept, client.ConsumeOptions{WakeOnClose: true})
	scenario.Check("another WakeOnClose is refused", <-w.ended != nil, true)
}

func checkFailures(c *client.Client) {
	move(c, "retry/1", "a", "unknown", "c")
	var hasPanicked, isKnown atomic.Bool
	failed := make(chan string, 100)
	w := startWorker("retry", func(_ context.Context, item string) error {
		if item != "unknown" || isKnown.Load() {
			return nil
		}
		if !hasPanicked.Swap(true) {
			panic("the catalogue is missing")
		}
		return errors.New("the catalogue lacks the item")
	}, client.ConsumeOptions{Concurrency: 1, OnError: func(_ error, info *client.MessageInfo) {
		if info != nil {
			failed <- info.Key
		}
	}})
	keys := []string{<-failed, <-failed}
	move(c, "retry/2", "other")
	until(func() bool { return w.count() >= 2 })
	isKnown.Store(true)
	scenario.Check("a panic or an error pauses only its stream", w.stopAfter(4), []string{"a", "other", "unknown", "c"})
	scenario.Check("a retry has the same key", keys, slices.Repeat([]string{w.infos[2].Key}, 2))
}

func checkDeploy(c *client.Client) {
	move(c, "deploy/slow", "slow", "rest")
	begun, finish := make(chan struct{}), make(chan struct{})
	// The lease outlasts the test, so only a clean stop lets the second worker take over.
	first := startWorker("deploy", func(ctx context.Context, item string) error {
		if item == "slow" {
			close(begun)
			<-finish
		}
		return ctx.Err()
	}, client.ConsumeOptions{Lease: 10 * time.Minute})
	<-begun
	second := startWorker("deploy", accept, client.ConsumeOptions{})
	for shelf := range shelves {
		move(c, fmt.Sprint("deploy/", shelf), "quick")
		time.Sleep(50 * time.Millisecond)
	}
	until(func() bool { return first.count()+second.count() >= shelves })
	before := first.count()
	scenario.Check("one worker works at a time, also beside a slow stream", []int{before, second.count()}, []int{shelves, 0})
	first.stop()
	move(c, "deploy/slow", "next")
	close(finish)
	scenario.Check("a stop finishes the current append with a live context", first.stopAfter(0)[before:], []string{"slow", "rest"})
	scenario.Check("the standby takes over, and repeats nothing", second.stopAfter(1), []string{"next"})
}

func checkOptions(c *client.Client) {
	move(c, "news/1", "old")
	w := startWorker("news", accept, client.ConsumeOptions{FromNow: true})
	for w.count() == 0 {
		move(c, "news/1", "new")
	}
	scenario.Check("a new consumer can omit stored messages", w.stopAfter(1)[0], "new")

	move(c, "counts/open", "early")
	move(c, "counts/done", "a", "b")
	w = startWorker("counts", accept, client.ConsumeOptions{WakeOnClose: true})
	scenario.Value(c.Append(context.Background(), "teams/counts/done", nil, client.AppendOptions{Close: true}))
	scenario.Check("only a closed count is booked", w.stopAfter(2), []string{"a", "b"})
}

// checkStock books the movements in a warehouse with consumers, and has one stream for each shelf.
func checkStock(c *client.Client) {
	checkBacklog(c)
	checkFailures(c)
	checkDeploy(c)
	checkOptions(c)
}
