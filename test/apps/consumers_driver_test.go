package apps

// All languages pass the same tests of consumers. A small program for each language runs the consumers, and leaves each
// call of a handler to the test. It reads a consumerCommand from each line of its input, and prints each consumerEvent.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
)

var consumerLanguages = []string{"javascript", "async", "blocking", "go"}

type consumerSettings struct {
	Name         string   `json:"name"`
	URLs         []string `json:"urls"`
	Token        string   `json:"token"`
	Pattern      string   `json:"pattern"`
	Include      []string `json:"include,omitempty"` // further patterns
	Exclude      []string `json:"exclude,omitempty"`
	FromNow      bool     `json:"fromNow"`
	OnClose      bool     `json:"onClose"`
	Concurrency  int      `json:"concurrency"`
	LeaseSeconds int      `json:"leaseSeconds"`
	Seconds      float64  `json:"seconds"`      // of a webhook; 0 selects the function consume
	BlockSeconds int      `json:"blockSeconds"` // Each call blocks the event loop for this time.

	Subscription   string `json:"subscription"` // The default is Name.
	Shared         bool   `json:"shared"`
	TimeoutSeconds int    `json:"timeoutSeconds,omitempty"`
	BatchSize      int    `json:"batchSize"` // selects the batch handler
	StreamsPerCall int    `json:"streamsPerCall,omitempty"`
	RetrySeconds   int    `json:"retrySeconds"` // A failing call asks for this delay.
	// OnCancel makes a cancelled call emit an event, and then "end" or "ignore" it. An async call ends by default, and a
	// blocking one cannot be cancelled.
	OnCancel string `json:"onCancel"`
}

type consumerCommand struct {
	Kind string `json:"kind"` // start, stop, reply to a call, or request to a webhook
	consumerSettings
	ID        int64  `json:"id"`
	Fails     bool   `json:"fails"`
	Signature string `json:"signature"`
	Body      string `json:"body"`
}

type consumerEvent struct {
	Kind    string // call, cancel, error, end of the function, or response of a webhook
	Name    string
	ID      int64
	Text    string // of an error
	Status  int
	Message int
	Attempt int
	Crashes int
	// A call of a batch handler has these. The other fields describe its first message.
	Messages, Indexes []int
	Streams           []string
	client.MessageInfo
	by *runningConsumer
}

// consumerProcess is the program of one language.
type consumerProcess struct {
	language  string
	cmd       *exec.Cmd
	ended     chan struct{} // is closed after the last event
	consumers sync.Map      // from the name to its *runningConsumer
	mu        sync.Mutex    // guards commands
	commands  *json.Encoder
}

// runningConsumer is one call of consume or webhook.
type runningConsumer struct {
	consumerSettings
	process *consumerProcess
	log     *consumerLog
	// handle can block. It returns whether the handler fails.
	handle func(consumerEvent) bool
	active map[string]int64 // the ID of each stream's running call; log.mu guards it
}

// consumerLog has the events of the consumers of one subscription.
type consumerLog struct {
	mu     sync.Mutex
	events []consumerEvent
	// mayOverlap leaves overlapping calls to the test.
	mayOverlap bool
}

func startConsumerProcess(t *testing.T, language string) *consumerProcess {
	t.Helper()
	var cmd *exec.Cmd
	switch language {
	case "javascript":
		harness.Need(t, "test/apps/node_modules")
		cmd = exec.Command(harness.Need(t, "node"), "consumers.mjs")
	case "go":
		cmd = exec.Command(os.Args[0], "-test.run=^TestConsumerProgram$")
	default:
		cmd = exec.Command(harness.Need(t, python), "consumers.py", language)
	}
	return runConsumerProcess(t, language, cmd)
}

func runConsumerProcess(t *testing.T, language string, cmd *exec.Cmd) *consumerProcess {
	t.Helper()
	cmd.Env, cmd.Stderr, cmd.SysProcAttr = append(cmd.Environ(), consumerVariable+"=1"), os.Stderr, harness.OwnGroup()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	p := &consumerProcess{language: language, cmd: cmd, ended: make(chan struct{}), commands: json.NewEncoder(in)}
	go p.receive(out)
	t.Cleanup(p.kill)
	return p
}

func (p *consumerProcess) receive(out io.Reader) {
	defer close(p.ended)
	for events := json.NewDecoder(out); ; {
		var e consumerEvent
		if events.Decode(&e) != nil {
			return
		}
		if c, ok := p.consumers.Load(e.Name); ok {
			c.(*runningConsumer).receive(e)
		}
	}
}

func (p *consumerProcess) kill() {
	_ = p.cmd.Process.Kill() // It can have ended.
	<-p.ended
	_ = p.cmd.Wait()
}

func (p *consumerProcess) send(c consumerCommand) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.commands.Encode(c) // The process can have been killed.
}

// start begins a consumer. Without a handle, each call succeeds. The lease is so long that no busy machine loses it.
func (p *consumerProcess) start(t *testing.T, log *consumerLog, s consumerSettings, handle func(consumerEvent) bool) *runningConsumer {
	t.Helper()
	s.Concurrency, s.LeaseSeconds = cmp.Or(s.Concurrency, 4), cmp.Or(s.LeaseSeconds, 120)
	s.Subscription = cmp.Or(s.Subscription, s.Name)
	c := &runningConsumer{consumerSettings: s, process: p, log: log, handle: handle, active: map[string]int64{}}
	p.consumers.Store(s.Name, c)
	p.send(consumerCommand{Kind: "start", consumerSettings: s})
	t.Cleanup(func() {
		if s.Seconds == 0 {
			c.stop()
		}
		if len(log.of("overlap", "")) > 0 && !log.mayOverlap {
			t.Error("the handler had two calls for one stream, or more calls than its concurrency")
		}
		if failures := log.of("error", ""); t.Failed() {
			t.Logf("the last errors of %s: %v", s.Name, failures[max(0, len(failures)-3):])
		}
	})
	return c
}

func (c *runningConsumer) stop() {
	c.process.send(consumerCommand{Kind: "stop", consumerSettings: c.consumerSettings})
}

func (c *runningConsumer) receive(e consumerEvent) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	e.by = c
	c.log.events = append(c.log.events, e)
	if e.Kind == "cancel" {
		c.endCall(e)
	}
	if e.Kind != "call" {
		return
	}
	if c.active[e.Stream] != 0 || len(c.active) >= c.Concurrency {
		c.log.events = append(c.log.events, consumerEvent{Kind: "overlap"})
	}
	c.active[e.Stream] = e.ID
	go func() {
		fails := c.handle != nil && c.handle(e)
		c.log.mu.Lock()
		if c.endCall(e) && !fails {
			e.Kind = "success"
			c.log.events = append(c.log.events, e)
		}
		c.log.mu.Unlock()
		c.process.send(consumerCommand{Kind: "reply", ID: e.ID, Fails: fails})
	}()
}

// endCall reports whether a call still counted as running. It needs log.mu.
func (c *runningConsumer) endCall(e consumerEvent) bool {
	isRunning := c.active[e.Stream] == e.ID
	if isRunning {
		delete(c.active, e.Stream)
	}
	return isRunning
}

// add records an action of the test, and returns the number of events.
func (l *consumerLog) add(e consumerEvent) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, e)
	return len(l.events)
}

// of returns the events of a kind. Unless stream is "", it selects the streams whose names end with it.
func (l *consumerLog) of(kind, stream string) (found []consumerEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		if e.Kind == kind && strings.HasSuffix(e.Stream, stream) {
			found = append(found, e)
		}
	}
	return found
}

// await waits for a number of events, and returns all of their kind.
func (l *consumerLog) await(t *testing.T, count int, kind, stream string) (found []consumerEvent) {
	t.Helper()
	harness.Eventually(t, stepTimeout, "events of the kind "+kind, func() error {
		if found = l.of(kind, stream); len(found) < count {
			return fmt.Errorf("got %d for %q, want %d; ends: %v", len(found), stream, count, l.of("end", ""))
		}
		return nil
	})
	return found
}

func (l *consumerLog) awaitError(t *testing.T, text string) {
	t.Helper()
	harness.Eventually(t, stepTimeout, "an error", func() error {
		if !slices.ContainsFunc(l.of("error", ""), func(e consumerEvent) bool { return strings.Contains(e.Text, text) }) {
			return fmt.Errorf("no error contains %q", text)
		}
		return nil
	})
}

func messagesOf(events []consumerEvent) (messages []int) {
	for _, e := range events {
		messages = append(messages, e.Message)
	}
	return messages
}

// numbers returns the numbers from one to before another.
func numbers(from, to int) (list []int) {
	for n := from; n < to; n++ {
		list = append(list, n)
	}
	return list
}

// appendNumbers stores the numbers in one append, and returns the offset after it.
func appendNumbers(t *testing.T, c *client.Client, name string, list ...int) string {
	t.Helper()
	body, _ := json.Marshal(list)
	if _, _, err := c.Create(t.Context(), name, client.CreateOptions{ContentType: "application/json"}); err != nil {
		t.Fatal(err)
	}
	producer := &client.Producer{ID: string(body[:min(len(body), 20)])} // A repetition stores nothing twice.
	next, err := c.Append(t.Context(), name, body, client.AppendOptions{ContentType: "application/json", Producer: producer})
	if err != nil {
		t.Fatal(err)
	}
	return next
}
