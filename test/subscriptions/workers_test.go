package subscriptions

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"
)

// workerPool is a number of workers that read one wake stream and compete for its subscription.
type workerPool struct {
	subscriptionClient
	id, wakeStream string

	mu         sync.Mutex
	claimedBy  map[uint64]string // worker that claimed each generation
	claims     int
	errorCodes map[string]int // number of rejected claims by code
	finished   int
	released   int
	abandoned  int
	errors     []string

	working sync.WaitGroup
	cancel  context.CancelFunc
}

func startPool(t *testing.T, c subscriptionClient, id, wakes string, workers int) *workerPool {
	ctx, cancel := context.WithCancel(t.Context())
	p := &workerPool{subscriptionClient: c, id: id, wakeStream: wakes, claimedBy: map[uint64]string{},
		errorCodes: map[string]int{}, cancel: cancel}
	for i := range workers {
		p.working.Go(func() { p.work(ctx, fmt.Sprintf("worker-%d", i+1)) })
	}
	t.Cleanup(p.stop)
	return p
}

func (p *workerPool) stop() {
	p.cancel()
	p.working.Wait()
}

// work reads the wake stream and claims the subscription after each event.
func (p *workerPool) work(ctx context.Context, name string) {
	offset := "-1"
	for ctx.Err() == nil {
		client := p.nodes[rand.IntN(len(p.nodes))].Client()
		a, err := client.LongPollUntil(ctx, p.wakeStream, offset)
		client.CloseIdle()
		if err != nil || a.Status != http.StatusOK && a.Status != http.StatusNoContent {
			time.Sleep(20 * time.Millisecond)
			continue
		}
		if a.Status == http.StatusOK {
			var events []struct {
				Type           string `json:"type"`
				SubscriptionID string `json:"subscription_id"`
				Generation     uint64 `json:"generation"`
			}
			if err := json.Unmarshal(a.Body, &events); err != nil {
				p.errorf("decode wake events %s: %v", a, err)
			}
			if n := len(events); n > 0 && events[n-1].SubscriptionID == p.id {
				p.claim(ctx, name)
			}
		}
		if next := a.Next(); next != "" {
			offset = next
		}
	}
}

// claim claims the subscription and processes the data if it succeeds. If the response is lost, the
// lease must expire.
func (p *workerPool) claim(ctx context.Context, name string) {
	status, claim, err := p.do(ctx, http.MethodPost, subscription(p.id)+"/claim", "", map[string]string{"worker": name})
	switch {
	case err != nil:
		return
	case status != http.StatusOK:
		p.locked(func() { p.errorCodes[claim.Error.Code]++ })
		if claim.Error.Code != "ALREADY_CLAIMED" && claim.Error.Code != "NO_PENDING_WORK" {
			p.errorf("claim: %d %+v", status, claim.Error)
		}
		return
	}
	p.locked(func() {
		p.claims++
		if other, taken := p.claimedBy[claim.Generation]; taken {
			p.errors = append(p.errors, fmt.Sprintf("generation %d was claimed by %s and by %s", claim.Generation,
				other, name))
		}
		p.claimedBy[claim.Generation] = name
	})
	call := wakeCall{WakeID: claim.WakeID, Generation: claim.Generation}
	switch action := rand.IntN(20); {
	case action == 0: // do nothing, so that the lease expires
		p.locked(func() { p.abandoned++ })
		return
	case action < 3:
		if status, answer, err := p.do(ctx, http.MethodPost, subscription(p.id)+"/release", claim.Token, call); err == nil {
			p.checkResult(status, http.StatusNoContent, answer, &p.released)
		}
		return
	case action < 8: // extend the lease first
		if status, answer, err := p.do(ctx, http.MethodPost, subscription(p.id)+"/ack", claim.Token, call); err == nil {
			p.checkResult(status, http.StatusOK, answer, nil)
		}
	}
	call.Acks, call.Done = acksOf(claim.Streams), true
	if status, answer, err := p.do(ctx, http.MethodPost, subscription(p.id)+"/ack", claim.Token, call); err == nil {
		p.checkResult(status, http.StatusOK, answer, &p.finished)
	}
}

// checkResult checks the response to an ack or a release. It can be FENCED: the first response was
// lost, or the lease has expired.
func (p *workerPool) checkResult(status, want int, answer subscriptionResponse, counter *int) {
	switch {
	case status == want && counter != nil:
		p.locked(func() { *counter++ })
	case status != want && answer.Error.Code == "FENCED":
		p.locked(func() { p.errorCodes["FENCED"]++ })
	case status != want:
		p.errorf("%d %+v, want %d", status, answer.Error, want)
	}
}

func (p *workerPool) locked(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *workerPool) errorf(format string, args ...any) {
	p.locked(func() { p.errors = append(p.errors, fmt.Sprintf(format, args...)) })
}

// check fails the test if a worker found an error. The wake stream must contain one event for each
// generation, in order. It returns the number of events.
func (p *workerPool) check(t *testing.T) (events int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.errors {
		t.Errorf("worker: %s", c)
	}
	content, err := p.nodes[0].Client().ReadAll(p.wakeStream, "-1", nil)
	if err != nil {
		t.Fatal(err)
	}
	var list []struct {
		Generation uint64 `json:"generation"`
	}
	if err := json.Unmarshal(content.JSON(), &list); err != nil {
		t.Fatalf("the wake stream: %v", err)
	}
	announced := map[uint64]bool{}
	for i, e := range list {
		if want := uint64(i + 1); e.Generation != want {
			t.Fatalf("event %d of the wake stream: got generation %d, want %d", i, e.Generation, want)
		}
		announced[e.Generation] = true
	}
	for generation, name := range p.claimedBy {
		if !announced[generation] {
			t.Errorf("generation %d was claimed by %s, but has no event", generation, name)
		}
	}
	return len(list)
}
