package apps

import (
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/harness"
)

var consumerSeed = flag.Uint64("consumer-seed", 1, "seed of the randomised consumer tests")

// orderBook appends to random streams. Each message is a new number, so it identifies its stream and its index.
type orderBook struct {
	t       *testing.T
	client  *client.Client
	random  *rand.Rand
	folder  string
	streams map[string][]int // the messages of the streams that exist
	before  map[int]int      // the previous message in the stream of each message, or 0
}

// All languages consume the same streams, each with its own subscription and with two processes.
func TestConsumersSurviveKillsAndFailures(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	t.Logf("-consumer-seed=%d", *consumerSeed)
	cluster := harness.StartCluster(t, 3)
	c := clusterClient(t, cluster)
	processes := map[string][]*consumerProcess{}
	for _, language := range consumerLanguages {
		processes[language] = []*consumerProcess{startConsumerProcess(t, language), startConsumerProcess(t, language)}
	}
	checkCalmDay(t, newOrderBook(t, c, "calm"), cluster.URLs(), processes)
	checkBadDay(t, newOrderBook(t, c, "bad"), cluster, processes)
}

func clusterClient(t *testing.T, cluster *harness.Cluster) *client.Client {
	t.Helper()
	var urls []string
	for _, url := range cluster.URLs() {
		urls = append(urls, url+"/v1/stream")
	}
	c, err := client.New(client.Config{URL: urls[0], OtherURLs: urls[1:], RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// checkCalmDay has a backlog, new messages and clean stops. No message may be handled twice.
func checkCalmDay(t *testing.T, book *orderBook, urls []string, processes map[string][]*consumerProcess) {
	t.Helper()
	book.write(100)
	logs, consumers := map[string]*consumerLog{}, map[string][]*runningConsumer{}
	start := func(language string, i int) *runningConsumer {
		s := consumerSettings{Name: "calm-" + language, Pattern: "calm/*/orders", URLs: slices.Concat(urls[i:], urls[:i])}
		return processes[language][i].start(t, logs[language], s, func(e consumerEvent) bool {
			time.Sleep(time.Duration(diceOf(e)%20) * time.Millisecond)
			return false
		})
	}
	for language := range processes {
		logs[language] = new(consumerLog)
		consumers[language] = []*runningConsumer{start(language, 0), start(language, 1)}
	}
	for i := range 2 {
		book.write(20)
		for language, log := range logs {
			log.await(t, len(book.before)/2, "call", "")
			consumers[language][i].stop()
		}
		for language, log := range logs {
			log.await(t, i+1, "end", "")
			start(language, i)
		}
	}
	book.write(20)
	for language, log := range logs {
		book.check(language, log)
		if got, failures := len(log.of("call", "")), log.of("error", ""); got != len(book.before) {
			t.Errorf("%s: got %d calls for %d messages, and the errors %v", language, got, len(book.before), failures)
		}
	}
}

// checkBadDay adds failing handlers, deleted streams, killed workers and a killed leader.
func checkBadDay(t *testing.T, book *orderBook, cluster *harness.Cluster, processes map[string][]*consumerProcess) {
	t.Helper()
	book.write(100)
	logs := map[string]*consumerLog{}
	var failed sync.Map
	start := func(language string, p *consumerProcess) {
		s := consumerSettings{Name: "bad-" + language, Pattern: "bad/*/orders", URLs: cluster.URLs(), LeaseSeconds: 4}
		p.start(t, logs[language], s, func(e consumerEvent) bool {
			time.Sleep(time.Duration(diceOf(e)%50) * time.Millisecond)
			_, isRepeated := failed.LoadOrStore(language+e.Key, true)
			return !isRepeated && diceOf(e)%29 == 0
		})
	}
	for language, list := range processes {
		logs[language] = new(consumerLog)
		start(language, list[0])
	}
	// The first process works when it is killed, because the second one starts later.
	for language, log := range logs {
		log.await(t, 1, "call", "")
		start(language, processes[language][1])
	}
	for language, log := range logs {
		log.await(t, 20+int(*consumerSeed%50), "call", "")
		processes[language][0].kill()
	}
	for _, log := range logs { // The leader dies after the second process has taken over.
		calls := len(log.of("call", ""))
		book.write(1)
		log.await(t, calls+1, "call", "")
	}
	for round := range 6 {
		book.write(10)
		book.deleteOne()
		if round == 2 {
			cluster.Leader().Kill()
		}
	}
	for language, log := range logs {
		book.check(language, log)
		if ends := log.of("end", ""); len(ends) > 0 || len(log.of("call", "")) == len(log.of("success", "")) {
			t.Errorf("%s: no handler has failed, or a consumer has ended: %v", language, ends)
		}
	}
}

// diceOf returns a random number that depends only on the seed and the message.
func diceOf(e consumerEvent) uint64 {
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, *consumerSeed, e.Message)
	return h.Sum64()
}

func newOrderBook(t *testing.T, c *client.Client, folder string) *orderBook {
	random := rand.New(rand.NewPCG(*consumerSeed, 0))
	return &orderBook{t: t, client: c, random: random, folder: folder, streams: map[string][]int{}, before: map[int]int{}}
}

// name gives each stream its own folder, which can be erased.
func (b *orderBook) name(n int) string { return b.folder + "/" + strconv.Itoa(n) + "/orders" }

// pick returns a random stream. It prefers the first ones.
func (b *orderBook) pick() string { return b.name(b.random.IntN(1 + b.random.IntN(24))) }

// write makes appends of up to five messages.
func (b *orderBook) write(appends int) {
	b.t.Helper()
	for range appends {
		b.writeTo(b.pick(), 1+b.random.IntN(5))
	}
}

// writeTo makes one append, and returns the offset after it.
func (b *orderBook) writeTo(name string, messages int) string {
	b.t.Helper()
	list := numbers(len(b.before)+1, len(b.before)+1+messages)
	for _, n := range list {
		b.before[n] = 0
		if stream := b.streams[name]; len(stream) > 0 {
			b.before[n] = stream[len(stream)-1]
		}
		b.streams[name] = append(b.streams[name], n)
	}
	return appendNumbers(b.t, b.client, name, list...)
}

// deleteOne deletes a stream, which a later write can create again.
func (b *orderBook) deleteOne() {
	b.t.Helper()
	name := b.name(1 + b.random.IntN(12))
	if b.streams[name] == nil {
		return
	}
	if err := b.client.Delete(b.t.Context(), name); err != nil {
		b.t.Fatal(err)
	}
	delete(b.streams, name)
}

// check waits until each stream is handled. No call may come before the success of the previous message, and each
// message must have one key of its own.
func (b *orderBook) check(language string, log *consumerLog) {
	b.t.Helper()
	harness.Eventually(b.t, stepTimeout, language+" has handled all messages", func() error {
		for name, list := range b.streams {
			if !slices.Contains(messagesOf(log.of("success", name)), list[len(list)-1]) {
				return fmt.Errorf("the last message of %s is missing; ends: %v", name, log.of("end", ""))
			}
		}
		return nil
	})
	log.mu.Lock()
	defer log.mu.Unlock()
	isDone, keys, owners := map[int]bool{0: true}, map[int]string{}, map[string]int{}
	for _, e := range log.events {
		isDone[e.Message] = isDone[e.Message] || e.Kind == "success" || e.Kind == "skip"
		if e.Kind != "call" {
			continue
		}
		if !isDone[b.before[e.Message]] {
			b.t.Fatalf("%s: message %d of %s came before message %d was done", language, e.Message, e.Stream, b.before[e.Message])
		}
		if keys[e.Message] == "" && owners[e.Key] == 0 {
			keys[e.Message], owners[e.Key] = e.Key, e.Message
		}
		if keys[e.Message] != e.Key || owners[e.Key] != e.Message {
			b.t.Fatalf("%s: message %d has the key %q, which is new or belongs to another one", language, e.Message, e.Key)
		}
	}
}
