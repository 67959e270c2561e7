package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/groups"
	"mainstem/test/tiers"
)

// drainTimeout is virtual time, and covers several of the longest backoffs.
const drainTimeout = 5 * time.Minute

// startGroup starts a consumer group, and writers with message IDs.
func startGroup(c *Cluster, seed uint64) *groups.Load {
	var hadWrongClock atomic.Bool
	return groups.Start(groups.Config{
		Name: "group", Seed: seed, Pause: 250 * time.Millisecond,
		Send: func(r *rand.Rand, method, target string, h map[string]string, body string) groups.Reply {
			ctx, cancel := context.WithTimeout(context.Background(), time.Duration(400+r.IntN(4000))*time.Millisecond)
			defer cancel()
			reply, _ := c.Node(c.IDs[r.IntN(len(c.IDs))]).Call(ctx, method, Base+target, h, body) // It is zero after an error.
			return groups.Reply(reply)
		},
		HadWrongClock: func() bool {
			if slices.ContainsFunc(c.IDs, func(id string) bool { return c.Clock(id).Skew() != 0 }) {
				hadWrongClock.Store(true)
			}
			return hadWrongClock.Load()
		},
	})
}

// finishGroup adds the group's violations to the history, and returns its counts.
func finishGroup(l *groups.Load, h *History) map[string]int {
	r := l.Finish(drainTimeout)
	for _, text := range r.Errors {
		h.Errorf("%s", text)
	}
	return map[string]int{"consumer retries": r.Retries, "repeated message IDs": r.Duplicates, "timers": r.Timers, "pattern changes": r.PatternChanges}
}

func TestConsumerMutantsAreDetected(t *testing.T) {
	tiers.Require(t, tiers.Release)
	type submit = func(stream.Command) (stream.Result, error)
	isWait := func(a subs.LeaseAck) bool { return a.RetryAfter > 0 }
	changeAcks := func(change func(*subs.LeaseAck)) func(stream.Command, submit) (stream.Result, error) {
		return func(c stream.Command, next submit) (stream.Result, error) {
			wrapped, _ := c.(stream.SubscriptionCommand)
			decoded, _ := subs.DecodeCommand(wrapped.Encoded)
			if f, ok := decoded.(subs.Fetch); ok && (f.Seq%2 == 0 || slices.ContainsFunc(f.Acks, isWait)) {
				for i := range f.Acks {
					change(&f.Acks[i])
				}
				c = subs.Wrap(f)
			}
			return next(c)
		}
	}
	for want, mutant := range map[string]func(stream.Command, submit) (stream.Result, error){
		"repeats acknowledged messages": changeAcks(func(a *subs.LeaseAck) { a.To, a.Done = stream.Offset{}, 0 }),
		"overlaps":                      changeAcks(func(a *subs.LeaseAck) { a.Keep = false }),
		"before the timer":              changeAcks(func(a *subs.LeaseAck) { a.RetryAfter = min(a.RetryAfter, subs.RetryAfterMin) }),
		"lost or duplicated": func(c stream.Command, next submit) (stream.Result, error) {
			if a, ok := c.(stream.Append); ok && len(a.IDs) == 1 {
				a.IDs = nil
				_, _ = next(a)
			}
			return next(c)
		},
	} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				opts := Options{Dir: dir, Seed: 1, Delay: 3 * time.Millisecond, Subscriptions: true}
				opts.Consensus = func(_ *Node, inner httpapi.Consensus) httpapi.Consensus {
					return submitter{inner, func(ctx context.Context, c stream.Command) (stream.Result, error) {
						return mutant(c, func(c stream.Command) (stream.Result, error) { return inner.Submit(ctx, c) })
					}}
				}
				l := startGroup(New(t, opts), 1)
				time.Sleep(faultTime / 2)
				if got := l.Finish(drainTimeout); !strings.Contains(strings.Join(got.Errors, "\n"), want) {
					t.Fatalf("the mutant was not detected: %+v", got)
				}
			})
		})
	}
}
