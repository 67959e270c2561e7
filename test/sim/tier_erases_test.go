package sim

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// withChats runs a test with one node, whose only object has 40 chats with two appends each.
func withChats(t *testing.T, deleteAfter time.Duration, test func(t *testing.T, c *Cluster, b *bucket, n *Node)) {
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		b.down.Store(true)
		c := New(t, Options{Dir: dir, Nodes: 1, Tier: func(n *Node, c *tier.Config) {
			b.configure(n, c)
			c.LocalBytes, c.ObjectBytes, c.ExtentBytes, c.DeleteAfter = 1, 1<<20, 1<<20, deleteAfter
		}})
		n := c.WaitLeader()
		for i := range 40 {
			request(t, n, "PUT", fmt.Sprint("chat", i), text, fmt.Sprintf("secret%02d", i), 201)
			request(t, n, "POST", fmt.Sprint("chat", i), text, archivedText, 204)
		}
		time.Sleep(time.Minute)
		b.down.Store(false)
		time.Sleep(time.Minute)
		if b.find("secret00") == "" || b.find("secret00") != b.find("secret39") {
			t.Fatal("the chats share no object")
		}
		test(t, c, b, n)
	})
}

func (b *bucket) copiesOf(text string) (count int) {
	for _, content := range b.content() {
		count += strings.Count(string(content), text)
	}
	return count
}

func TestRepeatedErasesShareTheirRewrites(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const deleteAfter = 30 * time.Second
	for name, remove := range map[string]func(t *testing.T, n *Node, chat string){
		"delete": func(t *testing.T, n *Node, chat string) { request(t, n, "DELETE", chat, nil, "", 204) },
		"erase of a stream": func(t *testing.T, n *Node, chat string) {
			request(t, n, "PUT", chat+"-fork", Headers{"Stream-Forked-From": Base + chat}, "", 201)
			request(t, n, "DELETE", chat, nil, "", 204)
			n.Cluster.Submit(t.Context(), stream.Erase{Name: stream.Name(chat)})
		},
		"trim": func(t *testing.T, n *Node, chat string) {
			s, _ := n.Engine.Stream(stream.Name(chat))
			n.Cluster.Submit(t.Context(), stream.Trim{Name: stream.Name(chat), To: &stream.Offset{Incarnation: s.Incarnation, Pos: 8}})
		},
	} {
		withChats(t, deleteAfter, func(t *testing.T, c *Cluster, b *bucket, n *Node) {
			const erases, spacing = 20, 3 * time.Second
			whole := b.uploadedBytes.Swap(0)
			for i := range erases {
				if i == 5 { // The next leader knows which objects are new.
					n = restartWithTier(c, c.opts.Tier)
				}
				remove(t, n, fmt.Sprint("chat", i))
				eraseFolder(t, n)
				time.Sleep(spacing)
			}
			if uploaded := b.uploadedBytes.Load(); uploaded > 3*whole {
				t.Errorf("%s: two periods have uploaded %d bytes, for an archive of %d", name, uploaded, whole)
			}
			time.Sleep(7 * deleteAfter)
			if status, _ := lastErase(t, n); !status.Complete || b.copiesOf("secret") != 40-erases {
				t.Errorf("%s: the bucket has %d secrets, and the status is %+v", name, b.copiesOf("secret"), status)
			}
		})
	}
}

func TestTheStatusOfAnEraseOnlyAdvancesAmongManyOthers(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const deleteAfter = 20 * time.Second
	withChats(t, deleteAfter, func(t *testing.T, _ *Cluster, b *bucket, n *Node) {
		var ids []uint64
		complete := 0
		for round := range 12 { // Each round has more erases than a fourth of the list.
			request(t, n, "DELETE", fmt.Sprint("chat", round), nil, "", 204)
			var result stream.Result
			for range stream.PurgesMax/4 + 1 {
				result, _ = n.Cluster.Submit(t.Context(), stream.Purge{})
			}
			ids = append(ids, result.Outcome.Session)
			time.Sleep(deleteAfter / 2)
			for i, id := range ids {
				switch status, _ := eraseStatus(t, n, fmt.Sprint(id)); {
				case !status.Complete && i < complete:
					t.Fatalf("erase %d was complete, and is %+v in round %d", i, status, round)
				case status.Complete && b.find(fmt.Sprintf("secret%02d", i)) != "":
					t.Fatalf("erase %d is complete, and its data is in the bucket", i)
				case status.Complete:
					complete = max(complete, i+1)
				}
			}
		}
		if complete < 3 {
			t.Fatalf("only %d of the observed erases are complete", complete)
		}
	})
}

func TestACompleteEraseRemainsSoWhenMembersChange(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		time.Sleep(5 * time.Second) // for the feature level
		eraseAndWait(t, c.WaitLeader())
		time.Sleep(5 * time.Second)
		c.Crash("n3")
		c.Crash("n2")
		n := c.Start("n2") // It has no report of n3.
		c.WaitLeader()
		c.Add("n4")
		for range 50 {
			if status, _ := lastErase(t, n); !status.Complete {
				t.Fatalf("got %+v", status)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// A view keeps a round waiting, as a backup does.
func TestACompleteEraseRemainsSoWhileTheLeaderWaitsInTheNextRound(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		time.Sleep(5 * time.Second) // for the feature level
		leader := c.WaitLeader()
		slow, other := c.Others(leader.ID)[0], c.Others(leader.ID)[1]
		eraseWhileWaiting := func(n *Node) (release func() error) {
			view, err := n.Engine.View()
			if err != nil {
				t.Fatal(err)
			}
			eraseFolder(t, leader)
			time.Sleep(10 * time.Second)
			return view.Close
		}
		releaseSlow := eraseWhileWaiting(c.Node(slow))
		first, _ := lastErase(t, leader)
		defer eraseWhileWaiting(leader)()
		releaseSlow()
		time.Sleep(30 * time.Second)
		if status, _ := eraseStatus(t, leader, fmt.Sprint(first.ID)); first.Complete || !status.Complete {
			t.Fatalf("got %+v, and then %+v", first, status)
		}
		c.Crash(other)
		c.Crash(slow)
		n := c.Start(slow) // It has no report of the other follower.
		time.Sleep(10 * time.Second)
		if status, _ := eraseStatus(t, n, fmt.Sprint(first.ID)); !status.Complete {
			t.Fatalf("the complete erase is now %+v", status)
		}
	})
}

// flakyStore stores the next object, and loses the response.
type flakyStore struct {
	tier.Store
	fails *atomic.Bool
}

func (s flakyStore) Put(ctx context.Context, name string, content []byte) error {
	err := s.Store.Put(ctx, name, content)
	if strings.Contains(name, "/objects/") && s.fails.Swap(false) {
		return errBucket
	}
	return err
}

func TestRegularFailuresOfUploadsDoNotBlockAnErase(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const deleteAfter = 40 * time.Second
	withChats(t, deleteAfter, func(t *testing.T, c *Cluster, b *bucket, _ *Node) {
		var fails atomic.Bool
		configure := c.opts.Tier
		n := restartWithTier(c, func(n *Node, c *tier.Config) { configure(n, c); c.Store = flakyStore{c.Store, &fails} })
		fails.Store(true)
		request(t, n, "PUT", "users/4/a", text, "password", 201)
		time.Sleep(15 * time.Second)
		if b.copiesOf("password") != 2 {
			t.Fatal("the data is not in an orphan and in an object")
		}
		eraseFolder(t, n)
		for i := 0; ; i++ {
			fails.Store(true)
			request(t, n, "PUT", fmt.Sprint("new", i), text, archivedText, 201)
			time.Sleep(deleteAfter * 3 / 4)
			if status, _ := lastErase(t, n); status.Complete {
				break
			} else if i == 10 {
				t.Fatalf("the status remains %+v", status)
			}
		}
		if name := b.find("password"); name != "" {
			t.Errorf("the data is in %s", name)
		}
	})
}

func TestANewLeaderKeepsTheTimeOfAnOrphan(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const deleteAfter = 5 * time.Minute
	withChats(t, deleteAfter, func(t *testing.T, c *Cluster, b *bucket, n *Node) {
		s, _ := n.Engine.Tier().State()
		b.set(tier.ObjectName(s.Owner, stream.ObjectID{Epoch: 1, Sequence: 1}), []byte("orphan"))
		for _, want := range []int{1, 0} {
			restartWithTier(c, c.opts.Tier)
			if time.Sleep(deleteAfter * 4 / 5); b.copiesOf("orphan") != want {
				t.Fatalf("got %d orphans, want %d", b.copiesOf("orphan"), want)
			}
		}
	})
}

func TestOnlyALeaderThatAloneLacksTheStoreHandsOver(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		old := c.WaitLeader()
		term := old.Cluster.Status(t.Context()).Term
		b.down.Store(true)
		time.Sleep(time.Minute)
		if got := old.Cluster.Status(t.Context()).Term; got != term {
			t.Fatalf("a failure of the store has changed the term from %d to %d", term, got)
		}
		healthy := c.Others(old.ID)[1]
		b.stillReaches.Store(&healthy)
		request(t, old, "DELETE", "secret", nil, "", 204)
		eraseAndWait(t, old)
		if got := c.WaitLeader().ID; got != healthy || b.find("password") != "" {
			t.Fatalf("the leader is %s, want %s; the data is in %q", got, healthy, b.find("password"))
		}
	})
}
