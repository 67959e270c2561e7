package bench

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file loads a cluster with chats through a package. search_test.go looks for the highest such load.
//
// The applications are sdk/js/test/chats.bench.ts and sdk/python/tests/bench_chats.py. Each prints a line when it is
// ready, reads a line with a chatPlan, and prints a line with a chatOutcome at the end of the plan.

// The times of a load, in milliseconds.
const (
	chatTokens  = 200
	tokenMs     = int(tokenInterval / time.Millisecond)
	answerMs    = chatTokens * tokenMs // The number of answers rises for this time, which is also the warm-up.
	thinkMs     = 200                  // at least, from a user message to the first token
	joinMs      = 1000                 // from a user message to the request of the second reader
	windowMs    = 5000                 // of the measurement
	behindMsMax = 1000
	chatsEndMs  = answerMs + windowMs + behindMsMax + tokenMs
)

// chatPlan is the work of one process. StartMs is a Unix time, and all other moments are relative to it.
type chatPlan struct {
	URLs       []string   `json:"urls"`
	ReaderURLs []string   `json:"readerUrls"` // for a second client, which stands for another server
	StartMs    int64      `json:"startMs"`
	EndMs      int        `json:"endMs"`
	Tokens     int        `json:"tokens"`
	IntervalMs int        `json:"intervalMs"`
	Turns      []chatTurn `json:"turns"`
}

// chatTurn has the moments of a turn. They are fixed, so a slow application cannot lower its load.
type chatTurn struct {
	AskMs   int `json:"askMs"`
	FirstMs int `json:"firstMs"` // The first token is due.
	JoinMs  int `json:"joinMs"`
}

// chatOutcome has for each turn the moments at which its tokens have arrived.
type chatOutcome struct {
	Senders  [][]int  `json:"senders"`
	Readers  [][]int  `json:"readers"`
	Failures []string `json:"failures"`
}

// chatLoad is the result of a load.
type chatLoad struct {
	answers        int
	sender, reader []int // the sorted delays of the tokens
	failures       []string
	first, last    usage
}

// keepsUp reports whether no turn has failed, and the second readers were at most a second behind.
func (l chatLoad) keepsUp() bool {
	return len(l.failures) == 0 && percentile(l.reader, 99) <= behindMsMax
}

func percentile(sorted []int, percent int) int { return sorted[len(sorted)*percent/100] }

// runChats starts a cluster and a process of the application for each processor, and measures a number of answers.
func runChats(t *testing.T, command []string, answers int) chatLoad {
	cluster := startThree(t, "")
	var urls []string
	for _, address := range cluster.writes {
		urls = append(urls, strings.TrimSuffix(address, base))
	}
	// A client uses its first node.
	from := func(i int) []string { return slices.Concat(urls[i%len(urls):], urls[:i%len(urls)]) }
	apps, pids := make([]chatApp, runtime.NumCPU()), make([]int, runtime.NumCPU())
	for i := range apps {
		apps[i] = startChatApp(t, command)
		pids[i] = apps[i].pid
	}
	for _, app := range apps {
		app.readLine(t)
	}
	start, turns := time.Now().Add(200*time.Millisecond), planTurns(answers, len(apps))
	for i, app := range apps {
		plan := chatPlan{from(i), from(i + 1), start.UnixMilli(), chatsEndMs, chatTokens, tokenMs, turns[i]}
		if err := json.NewEncoder(app.in).Encode(plan); err != nil {
			t.Fatal(err)
		}
	}
	usageAt := func(ms int) usage {
		time.Sleep(time.Until(start.Add(time.Duration(ms) * time.Millisecond)))
		return usageOf(t, cluster, pids)
	}
	l := chatLoad{answers: answers, first: usageAt(answerMs), last: usageAt(answerMs + windowMs)}
	for i, app := range apps {
		var outcome chatOutcome
		if err := json.Unmarshal(app.readLine(t), &outcome); err != nil {
			t.Fatal(err)
		}
		l.sender = append(l.sender, delaysOf(turns[i], outcome.Senders)...)
		l.reader = append(l.reader, delaysOf(turns[i], outcome.Readers)...)
		l.failures = append(l.failures, outcome.Failures...)
	}
	slices.Sort(l.sender)
	slices.Sort(l.reader)
	return l
}

// planTurns returns the turns of each process. They begin at the rate that keeps a number of answers running.
func planTurns(answers, processes int) [][]chatTurn {
	turns := make([][]chatTurn, processes)
	for i := range answers * chatsEndMs / answerMs {
		ask := i * answerMs / answers
		// The tokens of all answers are due at the same moments, so that the models can share their timers.
		first := (ask + thinkMs + tokenMs - 1) / tokenMs * tokenMs
		turns[i%processes] = append(turns[i%processes], chatTurn{ask, first, ask + joinMs})
	}
	return turns
}

// delaysOf returns the delays of the tokens that were due during the measurement, and after the second reader was due.
// A token that has not arrived counts as if it had at the end.
func delaysOf(turns []chatTurn, arrivals [][]int) (delays []int) {
	for i, turn := range turns {
		for token := range chatTokens {
			due, arrival := turn.FirstMs+token*tokenMs, chatsEndMs
			if token < len(arrivals[i]) {
				arrival = arrivals[i][token]
			}
			if due >= max(answerMs, turn.JoinMs) && due < answerMs+windowMs {
				delays = append(delays, arrival-due)
			}
		}
	}
	return delays
}

// chatApp is a process of the application.
type chatApp struct {
	pid int
	in  io.Writer
	out *bufio.Reader
}

func startChatApp(t *testing.T, command []string) chatApp {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	app := exec.CommandContext(ctx, command[0], command[1:]...)
	app.Stderr = os.Stderr
	in, inErr := app.StdinPipe()
	out, outErr := app.StdoutPipe()
	err := cmp.Or(inErr, outErr, app.Start())
	t.Cleanup(func() {
		cancel()
		app.Wait()
	})
	if err != nil {
		t.Fatal(err)
	}
	return chatApp{app.Process.Pid, in, bufio.NewReader(out)}
}

func (a chatApp) readLine(t *testing.T) []byte {
	line, err := a.out.ReadBytes('\n')
	if err != nil {
		t.Fatalf("the application has ended: %v", err)
	}
	return line
}

func TestATokenThatHasNotArrivedIsLate(t *testing.T) {
	turn := chatTurn{FirstMs: answerMs + windowMs - 3*tokenMs, JoinMs: answerMs + windowMs - 2*tokenMs}
	got := delaysOf([]chatTurn{turn}, [][]int{{turn.JoinMs + 5, turn.JoinMs + 7}})
	if len(got) != 2 || got[0] != 7 || got[1] <= behindMsMax {
		t.Errorf("got %v, want 7 ms for the second token, and more than a second for the third", got)
	}
}
