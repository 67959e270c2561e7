package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cluster/consensus"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	absenceAnswers, absenceTokenInterval = 100, 50 * time.Millisecond
	// absenceTokens is the output of these answers in ten minutes.
	absenceTokens = absenceAnswers * int64(10*time.Minute/absenceTokenInterval)
)

// TestAMemberReturnsFromTheLogAfterTenMinutes stops a voter during 100 paced answers. In the soak tier, it misses ten minutes, and
// returns while the answers continue and each fsync takes 10 ms longer.
func TestAMemberReturnsFromTheLogAfterTenMinutes(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	c, missed := harness.NewCluster(t, 3), int64(20*absenceAnswers)
	if tiers.Includes(tiers.Soak) {
		missed = absenceTokens
		for _, n := range c.Nodes {
			n.Wrap = []string{harness.Need(t, "strace"), "-D", "-f", "--seccomp-bpf", "-qqq", "-o", os.DevNull, "-e", "signal=none",
				"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=10000"}
		}
	}
	c.Start()
	c.WaitReady()
	away, others := c.Followers()[0], []*harness.Node{c.Leader(), c.Followers()[1]}
	away.Stop()

	began := time.Now()
	load := startPacedLoad(t, others)
	for load.tokens.Load() < missed && load.ctx.Err() == nil {
		time.Sleep(absenceTokenInterval)
	}
	t.Logf("%s has missed %d tokens in %v", away.ID, load.tokens.Load(), time.Since(began).Round(time.Second))
	if !tiers.Includes(tiers.Soak) { // The fsyncs of the member then belong to its return.
		load.stop()
	}
	checkBudgetHoldsTenMinutes(t, others, load.tokens.Load())

	began = time.Now()
	away.Start()
	away.WaitReadyWithin(5 * time.Minute)
	took := time.Since(began)
	fsyncs, err := metric(away, `mainstem_fsync_seconds_count{store="log"}`)
	t.Logf("%s is ready after %v and %v fsyncs of its log", away.ID, took.Round(100*time.Millisecond), fsyncs)
	if err != nil || !tiers.Includes(tiers.Soak) && fsyncs > 10 {
		t.Errorf("got %v fsyncs and %v, want at most 10", fsyncs, err)
	}
	if strings.Contains(away.Log(), "Installed remote snapshot") {
		t.Errorf("%s has received a snapshot", away.ID)
	}
	load.stop()
	c.WaitEqual()
}

// checkBudgetHoldsTenMinutes compares the size of the tokens so far with the smallest default budget of the log.
func checkBudgetHoldsTenMinutes(t *testing.T, nodes []*harness.Node, tokens int64) {
	const entries, entryHeaderBytes = 10 * 60 * 200, 100 // one entry for each raft.batch_gap
	var bytes float64
	for _, n := range nodes {
		proposed, err := metric(n, "mainstem_batch_bytes_sum")
		if err != nil {
			t.Fatal(err)
		}
		bytes += proposed
	}
	needed := uint64(bytes/float64(tokens)*float64(absenceTokens)) + entries*entryHeaderBytes
	t.Logf("a token has %.0f bytes in the log, so ten minutes have %d MiB", bytes/float64(tokens), needed>>20)
	if budget := uint64(consensus.BaseTrailingBytes); needed > budget {
		t.Errorf("the log keeps only %d MiB", budget>>20)
	}
}

// pacedLoad writes one answer after the other for each user. Each answer has a lease, a producer and a live reader.
type pacedLoad struct {
	ctx    context.Context // ends with the first error
	stop   func()          // fails the test after an error
	tokens atomic.Int64
}

func startPacedLoad(t *testing.T, nodes []*harness.Node) *pacedLoad {
	stopped, cancel := context.WithCancel(t.Context())
	users, ctx := errgroup.WithContext(stopped)
	l := &pacedLoad{ctx: ctx, stop: func() {
		cancel()
		if err := users.Wait(); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}}
	for user := range absenceAnswers {
		writer, reader := nodes[user%len(nodes)].Client(), nodes[(user+1)%len(nodes)].Client()
		users.Go(func() (err error) {
			time.Sleep(absenceTokenInterval * time.Duration(user) / absenceAnswers)
			for chat := rand.Text(); err == nil; {
				err = l.answer(fmt.Sprintf("users/%d/chats/%s/%s", user, chat, rand.Text()), writer, reader)
			}
			return err
		})
	}
	return l
}

func (l *pacedLoad) answer(name string, writer, reader *harness.Client) error {
	const tokens, token = 400, `[{"type":"text-delta","id":"t1","delta":" token"}]`
	h := harness.Headers("Content-Type", "application/json", "Stream-TTL", "86400", "Stream-Lease", "60")
	if a, err := writer.Create(name, h, ""); err != nil || a.Status != http.StatusCreated {
		return errors.Join(&harness.Refused{Answer: a}, err)
	}
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	go func() { // The reader is only load. The server ends its response when the writer closes the stream.
		if tail, err := reader.Tail(ctx, name, "-1"); err == nil {
			defer tail.Close()
			for err == nil {
				_, err = tail.Next()
			}
		}
	}()
	h = harness.Headers("Content-Type", "application/json", "Producer-Id", rand.Text(), "Producer-Epoch", "0")
	for i, start := 0, time.Now(); i < tokens && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(start.Add(time.Duration(i) * absenceTokenInterval)))
		h.Set("Producer-Seq", strconv.Itoa(i))
		if i == tokens-1 {
			h.Set("Stream-Closed", "true")
		}
		if a, err := writer.Append(name, h, token); err != nil || a.Status >= http.StatusMultipleChoices {
			return errors.Join(&harness.Refused{Answer: a}, err)
		}
		l.tokens.Add(1)
	}
	return ctx.Err()
}
