package sim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/httpapi"
	"mainstem/test/tiers"
)

// faultTime is the virtual time for which a scenario injects faults.
const faultTime = 45 * time.Second

// scenario runs a load on a cluster and injects faults for a duration. The seed determines both.
func scenario(t *testing.T, seed uint64, duration time.Duration, change func(*Options)) (h *History, faults map[string]int) {
	t.Helper()
	inBubble(t, func(t *testing.T, dir string) {
		hasService := seed%2 == 1 && change == nil // Mutants run without it.
		opts := Options{
			Dir: dir, Seed: seed, Delay: 3 * time.Millisecond, Subscriptions: true, ChecksTails: change == nil,
			Cluster: func(cfg *cluster.Config) {
				cfg.SubmitTimeout, cfg.PackAboveRate = 5*time.Second, 1
				cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 100, 3*time.Second, 50
			},
			HTTP: func(cfg *httpapi.Config) {
				cfg.ChunkBytes = trialChunk
				if hasService {
					cfg.Authenticator = authenticatorWithOffsets(t)
				}
				cfg.LongPollTimeout, cfg.SSEReconnectInterval, cfg.SSEKeepAlive = 3*time.Second, 10*time.Second, 2*time.Second
			},
		}
		store := newBucket(seed)
		if change != nil { // Mutants run without the tier, which is faster.
			change(&opts)
		} else {
			opts.Tier = store.configure
		}
		c := New(t, opts)
		h = NewHistory()
		l := &Load{Cluster: c, History: h, Seed: seed, IsPrivate: hasService}
		group := startGroup(c, seed)
		defer group.Close()
		l.Run(func() {
			store.faulty.Store(true)
			faults = NewFaults(c, seed).Run(duration)
			store.faulty.Store(false)
			if opts.Tier != nil {
				store.killUploaders(c, h)
			}
			c.WaitReady()
			time.Sleep(3 * time.Second)
		})
		maps.Copy(faults, finishGroup(group, h))
		RunTrials(c, h, seed)
		faults["snapshots restored"] = int(c.restored.Load())
		if opts.ChecksTails && min(c.checkedAppends.Load(), c.checkedStates.Load(), c.checkedIDs.Load()) == 0 {
			h.Errorf("no cached append, state or message ID was compared with the database")
		}
		if opts.Tier != nil {
			maps.Copy(faults, store.faultCounts())
			if err := store.settle(c); err != nil {
				h.Errorf("%v", err)
			}
		}
		for _, compare := range []func() error{c.CompareDatabases, c.CompareLogs} {
			if err := compare(); err != nil {
				h.Errorf("%v", err)
			}
		}
	})
	return h, faults
}

// report fails the test if there are errors, and saves the history.
func report(t *testing.T, seed uint64, h *History, v *Report) {
	t.Helper()
	t.Logf("seed %d: %v", seed, v.Counts)
	if len(v.Errors) == 0 {
		return
	}
	path := filepath.Join(os.TempDir(), fmt.Sprintf("mainstem-sim-%d.jsonl", seed))
	if err := h.Save(path); err != nil {
		t.Error(err)
	}
	const limit = 12
	for _, text := range v.Errors[:min(limit, len(v.Errors))] {
		t.Error(text)
	}
	t.Fatalf("%d errors with seed %d; the history is in %s", len(v.Errors), seed, path)
}

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of the tests with random faults")
	seedCount = flag.Uint("seeds", 1, "the number of consecutive seeds")
)

// seeds returns the seeds that the flags -seed and -seeds select. Without them, the release tier has
// three seeds and a random one, the soak tier has 200, and the others have one.
func seeds() []uint64 {
	selected := false
	flag.Visit(func(f *flag.Flag) { selected = selected || f.Name == "seed" || f.Name == "seeds" })
	count := *seedCount
	switch {
	case selected:
	case tiers.Includes(tiers.Soak):
		count = 200
	case tiers.Includes(tiers.Release):
		return []uint64{1, 2, 3, rand.Uint64N(1 << 32)}
	}
	list := make([]uint64, count)
	for i := range list {
		list[i] = *firstSeed + uint64(i)
	}
	return list
}

func TestGuaranteesHoldUnderRandomFaults(t *testing.T) {
	for i, seed := range seeds() {
		t.Run(fmt.Sprintf("seed %d", i), func(t *testing.T) {
			t.Logf("seed %d: repeat it with -seed %d", seed, seed)
			h, faults := scenario(t, seed, faultTime, nil)
			begin := time.Now()
			v := Check(h)
			var list []string
			for _, name := range slices.Sorted(maps.Keys(faults)) {
				list = append(list, fmt.Sprintf("%s %d", name, faults[name]))
			}
			t.Logf("faults: %s; checked in %v", strings.Join(list, ", "), time.Since(begin).Round(time.Millisecond))
			if v.Counts["pages"] == 0 || v.Counts["positions"] == 0 || v.Counts["reads of labels"] == 0 {
				t.Errorf("got the counts %v, want pages, positions and labels", v.Counts)
			}
			report(t, seed, h, v)
		})
	}
}
