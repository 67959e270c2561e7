package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

const (
	queuePath = "__ds/subscriptions/q"
	badJob    = "jobs/bad" // The worker never acknowledges it.
)

// followQueue claims wakes until the deadline, and handles up to three pending streams in each. It returns the offset up
// to which each stream was handed over without a gap.
func followQueue(t *testing.T, c *Cluster, random *rand.Rand, deadline time.Time) map[string]string {
	reached := map[string]string{}
	for ; time.Now().Before(deadline); time.Sleep(300 * time.Millisecond) {
		r := requestAnyNode(c, random, "POST", queuePath+"/claim", jsonType, `{"worker":"w"}`)
		var claim struct {
			WakeID     string `json:"wake_id"`
			Generation uint64
			Token      string
			Streams    []subs.StreamBody
		}
		if r.Status != 200 || json.Unmarshal([]byte(r.Body), &claim) != nil {
			continue
		}
		var acks []string
		for _, i := range random.Perm(len(claim.Streams)) {
			s := claim.Streams[i]
			if s.Path == badJob || !s.HasPending || len(acks) == 3 {
				continue
			}
			if strings.HasSuffix(s.AckedOffset, "_0000000000000000") || s.AckedOffset <= reached[s.Path] {
				reached[s.Path] = s.TailOffset
			}
			acks = append(acks, fmt.Sprintf(`{"stream":%q,"offset":%q}`, s.Path, s.TailOffset))
		}
		time.Sleep(300 * time.Millisecond)
		r = requestAnyNode(c, random, "POST", queuePath+"/ack", Headers{"Authorization": "Bearer " + claim.Token},
			fmt.Sprintf(`{"wake_id":%q,"generation":%d,"done":true,"acks":[%s]}`, claim.WakeID, claim.Generation, strings.Join(acks, ",")))
		if r.Status != 200 && r.Status != 409 {
			t.Errorf("ack: %d %s", r.Status, r.Body)
		}
	}
	return reached
}

// operate rewinds and skips until the deadline. It ends with a skip of all that the worker leaves.
func operate(t *testing.T, c *Cluster, random *rand.Rand, deadline time.Time) {
	for i := 0; time.Now().Before(deadline); i++ {
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		action, body := "/skip", `{"stream":"`+badJob+`"}`
		if i%3 == 2 {
			action, body = "/rewind", `{"all":true}`
		}
		r := requestAnyNode(c, random, "POST", queuePath+action, jsonType, body)
		if r.Status >= 300 && !strings.Contains(r.Body, "has not moved") && !strings.Contains(r.Body, "being rewound") {
			t.Errorf("%s: %d %s", action, r.Status, r.Body)
		}
	}
	time.Sleep(5 * time.Second) // The leader completes a rewind whose response was lost.
	if r := requestAnyNode(c, random, "POST", queuePath+"/skip", jsonType, `{"stream":"`+badJob+`","offset":"now"}`); r.Status != 200 {
		t.Errorf("last skip: %d %s", r.Status, r.Body)
	}
}

func TestTheQueueLosesNoStreamUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const seed, streams, duration = 1, 8, 25 * time.Second
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond, Subscriptions: true})
		time.Sleep(2 * time.Second) // The members exchange their feature levels.
		request(t, c.Node("n1"), "PUT", "wakes", jsonType, "", 201)
		request(t, c.Node("n1"), "PUT", badJob, text, "x", 201)
		for i := range streams {
			request(t, c.Node("n1"), "PUT", fmt.Sprint("jobs/", i), text, "x", 201)
		}
		request(t, c.Node("n2"), "PUT", queuePath, jsonType,
			`{"type":"pull-wake","pattern":"jobs/*","wake_stream":"wakes","lease_ttl_ms":3000,"from":"start"}`, 201)
		deadline := time.Now().Add(duration)
		var clients errgroup.Group
		var reached map[string]string
		clients.Go(func() error {
			reached = followQueue(t, c, rand.New(rand.NewPCG(seed, 0)), deadline.Add(40*time.Second))
			return nil
		})
		clients.Go(func() error {
			operate(t, c, rand.New(rand.NewPCG(seed, 1)), deadline)
			return nil
		})
		clients.Go(func() error {
			// The appends outlast the operator, so that no new wake makes up for a lost stream.
			for random := rand.New(rand.NewPCG(seed, 2)); time.Now().Before(deadline.Add(25 * time.Second)); time.Sleep(200 * time.Millisecond) {
				requestAnyNode(c, random, "POST", fmt.Sprint("jobs/", random.IntN(streams)), text, "y")
			}
			return nil
		})
		NewFaults(c, seed).Run(duration)
		c.WaitReady()
		_ = clients.Wait() // No client returns an error.
		for i := range streams {
			name := fmt.Sprint("jobs/", i)
			if tail := request(t, c.Node("n3"), "HEAD", name, nil, "", 200).Header.Get("Stream-Next-Offset"); reached[name] != tail {
				t.Errorf("%s was handed over up to %q, want %q", name, reached[name], tail)
			}
		}
		time.Sleep(4 * time.Second) // The lease ends.
		if r := request(t, c.Node("n2"), "POST", queuePath+"/claim", jsonType, `{"worker":"w"}`, 409); !strings.Contains(r.Body, "NO_PENDING_WORK") {
			t.Fatalf("work remains: %s", r.Body)
		}
		c.WaitEqual()
	})
}
