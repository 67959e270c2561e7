package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// The writers repeat nothing, so each refusal fails the test. So does each token that a reader misses.
func TestANodeWith256MiBCarries300Answers(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const tokens, duration = 400, 10 * time.Minute
	wrap := harness.Container(t, 256<<20)
	n := harness.NewNode(t, harness.Dir(t), "a")
	n.Wrap = wrap
	n.Start()
	n.WaitReady()

	var received atomic.Int64
	end, answers := time.Now().Add(duration), newAnswers(300, tokens)
	users, ctx := errgroup.WithContext(t.Context())
	for user, a := range answers {
		users.Go(func() (err error) {
			time.Sleep(tokens * tokenInterval * time.Duration(user) / time.Duration(len(answers)))
			for number := 0; err == nil && time.Now().Before(end); number++ {
				a.Name = fmt.Sprintf("users/%d/%d", user, number)
				err = writeAndFollow(ctx, n, &answerReader{answer: a, received: &received})
			}
			return err
		})
	}
	if err := users.Wait(); err != nil {
		t.Fatal(err)
	}
	peak, err := n.PeakMemory()
	t.Logf("%d answers; the highest resident memory was %d MiB (%v)", received.Load()/tokens, peak>>20, err)
	if due := int64(len(answers)) * int64(duration/tokenInterval); received.Load() < due*9/10 {
		t.Errorf("the readers received %d of about %d tokens; the node did not keep up", received.Load(), due)
	}
}

// Each node gets two writers with the largest appends. A refusal is allowed, but not the end of a node.
func TestANodeWith256MiBSurvivesTheLargestAppends(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const appendsOfWriter = 5
	wraps := [][]string{harness.Container(t, 256<<20), harness.Container(t, 256<<20), harness.Container(t, 256<<20)}
	c := harness.NewCluster(t, len(wraps))
	for i, n := range c.Nodes {
		n.Wrap = wraps[i]
	}
	c.Start()
	c.WaitReady()

	noise := make([]byte, 10<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	body, header := string(noise), http.Header{"Content-Type": {"application/octet-stream"}}
	hasEnded := func(n *harness.Node) bool { return !n.Running() }
	var writers errgroup.Group
	for i := range 2 * len(c.Nodes) {
		writers.Go(func() error {
			client, name := c.Nodes[i%len(c.Nodes)].Client(), fmt.Sprint("large/", i)
			if a, err := client.Create(name, header, ""); err != nil || a.Status != http.StatusCreated {
				return errors.Join(fmt.Errorf("create %s: %v", name, a), err)
			}
			for stored, end := 0, time.Now().Add(2*time.Minute); stored < appendsOfWriter; {
				switch a, err := client.Append(name, header, body); {
				case a.Status == http.StatusNoContent:
					stored++
				case time.Now().After(end) || slices.ContainsFunc(c.Nodes, hasEnded):
					return errors.Join(fmt.Errorf("append to %s: %v", name, a), err)
				default:
					time.Sleep(200 * time.Millisecond)
				}
			}
			return nil
		})
	}
	if err := writers.Wait(); err != nil {
		t.Error(err)
	}
	for _, n := range c.Nodes {
		if hasEnded(n) {
			t.Fatalf("node %s has ended", n.ID)
		}
	}
	c.WaitEqual()
}

// The leader restarts before the members return, so it also applies the large entries again.
func TestANodeWith256MiBLeadsThreeMembersThatAreBehind(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const appends, members = 20, 3
	wrap, dir := harness.Container(t, 256<<20), harness.Dir(t)
	leader := harness.NewNode(t, dir, "leader")
	leader.Wrap = wrap
	leader.Start()
	leader.WaitReady()
	var behind []*harness.Node
	for i := range members {
		n := harness.NewNode(t, dir, fmt.Sprint("read-", i))
		n.Join, n.Args = []string{leader.GossipAddr}, []string{"--read-replica"}
		n.Start()
		n.WaitReady()
		n.Stop()
		behind = append(behind, n)
	}
	noise := make([]byte, 10<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	for i := range appends {
		if a, err := leader.Client().Create(fmt.Sprint("large/", i), nil, string(noise)); err != nil || a.Status != http.StatusCreated {
			t.Fatalf("append %d: %v, %v", i, a, err)
		}
	}
	leader.Kill()
	for _, n := range append(behind, leader) {
		n.Start()
	}
	for _, n := range behind {
		n.WaitReadyWithin(10 * time.Minute)
		if strings.Contains(n.Log(), "Installed remote snapshot") {
			t.Errorf("%s has received a snapshot", n.ID)
		}
	}
	peak, err := leader.PeakMemory()
	if err != nil || !leader.Running() {
		t.Fatalf("the leader has ended: %v", err)
	}
	t.Logf("the highest resident memory of the leader was %d MiB", peak>>20)
}

// writeAndFollow stores the answer of a reader, on new connections.
func writeAndFollow(ctx context.Context, n *harness.Node, r *answerReader) error {
	w, err := createStream(n, r.Name)
	if err != nil {
		return err
	}
	defer w.client.CloseIdle()
	client := n.Client()
	defer client.CloseIdle()
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return r.follow(ctx, client) })
	both.Go(func() error { return writeAnswer(ctx, w, r.answer, time.Now()) })
	return both.Wait()
}
