package sim

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"mainstem/storage/tier"
	"mainstem/test/tiers"
)

// eraseCount returns the number of erases. Only the soak tier has enough to compare their costs.
func eraseCount() int {
	if tiers.Includes(tiers.Soak) {
		return 2000
	}
	return 10
}

// costs are totals of this process, by name.
type costs map[string]float64

func measureCosts(b *bucket) costs {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	var read, written int64
	content, _ := os.ReadFile("/proc/self/io")
	_, _ = fmt.Sscanf(string(content), "rchar: %d\nwchar: %d", &read, &written)
	return costs{"ms of CPU time": float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6,
		"KiB written": float64(written+b.uploadedBytes.Load()) / 1024}
}

func (c costs) add(suffix string, from, to costs) {
	for name := range to {
		c[name+suffix] += to[name] - from[name]
	}
}

// eachFile skips the files that the node deletes meanwhile.
func eachFile(dir string, visit func(path string)) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			visit(path)
		}
		return nil
	})
}

// One user arrives and a random one is erased, so the amount of live data is constant. The files are real, and the time is
// virtual, because a node starts only one erase in ten seconds.
func TestErasesDoNotAgeANode(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, hasTier := range map[string]bool{"without a tier": false, "with a tier": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				tenths := eraseBetweenChats(t, dir, hasTier)
				for name, early := range tenths[1] {
					var means []string
					for _, tenth := range tenths {
						means = append(means, fmt.Sprintf("%.1f", tenth[name]*10/float64(eraseCount())))
					}
					t.Logf("%s: %v", name, means)
					if ratio := tenths[9][name] / early; tiers.Includes(tiers.Soak) && !(ratio <= 1.5) {
						t.Errorf("%s: the last tenth has %.2f times those of the second one, want at most 1.5", name, ratio)
					}
				}
			})
		})
	}
}

// eraseBetweenChats returns the sums for each tenth of the erases. A cycle also has the new chats and the work of the tier.
func eraseBetweenChats(t *testing.T, dir string, hasTier bool) (tenths [10]costs) {
	const chatsPerUser, chatBytes = 5, 600
	b, opts, random := newBucket(1), Options{Dir: dir, Nodes: 1, OnDisk: true}, rand.NewChaCha8([32]byte{})
	if hasTier {
		opts.Tier = func(n *Node, c *tier.Config) {
			b.configure(n, c)
			c.LocalBytes, c.ObjectBytes, c.DeleteAfter = 16<<10, 32<<10, 20*time.Second
		}
	}
	n := New(t, opts).WaitLeader()
	type user struct{ folder, secret string }
	arrive := func() (u user) {
		data := make([]byte, chatBytes)
		random.Read(data)
		u.folder = "users/" + hex.EncodeToString(data[:4]) + "/"
		for chat := range chatsPerUser {
			random.Read(data)
			request(t, n, "PUT", fmt.Sprint(u.folder, chat), text, string(data), 201)
		}
		return user{u.folder, string(data[:32])}
	}
	users, erased := make([]user, 20), []user(nil)
	for i := range users {
		users[i] = arrive()
	}
	for i := range eraseCount() {
		tenth := i * 10 / eraseCount()
		if tenths[tenth] == nil {
			tenths[tenth] = costs{}
			t.Logf("%d erases; the sums of the last tenth: %v", i, tenths[max(tenth-1, 0)])
		}
		began, victim := measureCosts(b), rand.New(random).IntN(len(users))
		erased = append(erased, users[victim])
		users[victim] = arrive()
		time.Sleep(9 * time.Second)
		requested := measureCosts(b)
		erasePrefix(t, n, erased[i].folder)
		for _, missing := lastErase(t, n); len(missing) > 0; _, missing = lastErase(t, n) {
			time.Sleep(500 * time.Millisecond)
		}
		ended := measureCosts(b)
		tenths[tenth].add(" for an erase", requested, ended)
		tenths[tenth].add(" for a cycle", began, ended)
		tenths[tenth]["files"] += float64(len(b.content()))
		eachFile(dir, func(path string) {
			tenths[tenth]["files"]++
			if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(erased[i].secret)) {
				t.Fatalf("%s has the data of erase %d", path, i)
			}
		})
	}
	time.Sleep(2 * time.Minute)
	if status, _ := lastErase(t, n); !status.Complete || hasTier == (len(b.content()) == 0) {
		t.Fatalf("the status is %+v, and the bucket has %d objects", status, len(b.content()))
	}
	for i, u := range erased {
		if name := b.find(u.secret); name != "" {
			t.Fatalf("%s has the data of erase %d", name, i)
		}
	}
	return tenths
}
