package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// chats creates streams with one record, and erases them.
type chats struct {
	*Engine
	live []uint64
	next uint64
}

func chatName(incarnation uint64) stream.Name {
	return stream.Name(fmt.Sprintf("%x", randomBytes(incarnation, 8)))
}

func (c *chats) add(t *testing.T, count, size int) {
	change(t, c.Engine, func(b *Batch) {
		for range count {
			c.next++
			b.PutRecord(c.next, 0, randomBytes(c.next, size))
			b.PutStream(chatName(c.next), []byte("state"))
			c.live = append(c.live, c.next)
		}
	})
}

func (c *chats) erase(t *testing.T, i int) (incarnation uint64) {
	incarnation, c.live = c.live[i], append(c.live[:i], c.live[i+1:]...)
	change(t, c.Engine, func(b *Batch) {
		b.DeleteStream(chatName(incarnation))
		check(t, b.DropIncarnation(incarnation))
	})
	reclaim(t, c.Engine)
	return incarnation
}

func TestTheNumberOfTablesDoesNotGrowWithTheErases(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, victim := range map[string]func(live int) int{
		"oldest": func(int) int { return 0 },
		"newest": func(live int) int { return live - 1 },
		"random": rand.New(rand.NewPCG(1, 2)).IntN,
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			c := chats{Engine: openWithMemTables(t, fs, defaultMemTableBytes)}
			c.add(t, 100, 500)
			for round := range 60 {
				c.add(t, 5, 500)
				erased := c.erase(t, victim(len(c.live)))
				if tablesContain(t, fs, c.current.Load().dir, randomBytes(erased, 500)) {
					t.Fatalf("the data remains after round %d", round)
				}
				if got := c.metrics().Total().TablesCount; got > 2*runTablesMin {
					t.Fatalf("got %d tables after round %d", got, round)
				}
			}
		})
	}
}

func TestARoundSplitsNoTableOfTheLastLevel(t *testing.T) {
	c := chats{Engine: openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)}
	c.add(t, 100, 30_000)
	c.erase(t, 0)
	want := c.metrics().Total().TablesCount
	for i := range 4 {
		if c.erase(t, 20*(i+1)); c.metrics().Total().TablesCount != want {
			t.Fatalf("got %d tables, want %d", c.metrics().Total().TablesCount, want)
		}
	}
}

// Earlier versions have left such tables in the last level, and flushes leave them in L0.
func TestARoundJoinsTheTinyTablesThatItFinds(t *testing.T) {
	for _, isLastLevel := range []bool{false, true} {
		e := openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)
		for incarnation := range uint64(50) {
			check(t, e.WriteRecord(incarnation, 0, randomBytes(incarnation, 100)))
			if check(t, e.Flush()); isLastLevel {
				compactAll(t, e)
			}
		}
		before, want := e.metrics().Total().TablesCount, must1[Sum](t)(e.Checksum(t.Context()))
		round := must1[*Round](t)(e.Reclaimer().Begin(false))
		if !must1[bool](t)(round.Step(t.Context(), 0, false)) {
			t.Fatal("without room, the tiny tables delay the end of the round")
		}
		reclaim(t, e)
		if after := e.metrics().Total().TablesCount; before != 50 || after != 1 || must1[Sum](t)(e.Checksum(t.Context())) != want {
			t.Errorf("last level: %v: got %d tables from %d, or another checksum", isLastLevel, after, before)
		}
	}
}

func TestSlicesAndRunsFollowTheLastLevel(t *testing.T) {
	table := func(from, to string, bytes int64) tableRange {
		r := tableRange{keyRange: keyRange{[]byte("d" + from), []byte("d" + to)}, bytes: bytes}
		if bytes < tinyTableBytes {
			r.tinyTables = 1
		}
		return r
	}
	tiny := []tableRange{table("1", "2", 1), table("3", "4", 1), table("5", "6", 1), table("7", "8", 1)}
	for name, c := range map[string]struct {
		layout
		aligned string
		runs    int
	}{
		"above nothing":        {layout{tiny, nil}, "d1-d2", 1},
		"above a small table":  {layout{tiny, {table("0", "9", 1<<20)}}, "d0-d9", 1},
		"above a large table":  {layout{tiny, {table("0", "9", 16<<20)}}, "d0-d9", 0},
		"beside much new data": {layout{{tiny[0], table("3", "4", 2*cellBytes)}, {table("0", "9", 1<<20)}}, "d1-d2", 0},
	} {
		r := c.layout.aligned(tiny[0].keyRange)
		if got, runs := fmt.Sprintf("%s-%s", r.from, r.to), len(c.layout.runs()); got != c.aligned || runs != c.runs {
			t.Errorf("%s: got %s and %d runs, want %s and %d", name, got, runs, c.aligned, c.runs)
		}
	}
}

func TestTheOtherFilesOfPebbleDoNotGrow(t *testing.T) {
	tiers.Require(t, tiers.CI)
	fs := vfs.NewMem()
	c := chats{Engine: must1[*Engine](t)(Open(testConfig(fs)))}
	defer func() { c.Close() }()
	others := func() (count int, size int64) {
		check(t, c.Close())
		for _, path := range files(t, fs, c.cfg.Dir) {
			if info, err := fs.Stat(path); err == nil && !isTableName(info.Name()) {
				count, size = count+1, size+info.Size()
			}
		}
		c.Engine = must1[*Engine](t)(Open(testConfig(fs)))
		return count, size
	}
	var counts []int
	for _, rounds := range []int{1, 1, 1, 1, 1, 1, 1, 300} {
		for range rounds {
			c.add(t, 2, 10)
			c.erase(t, 0)
		}
		count, size := others()
		if counts = append(counts, count); len(counts) > 3 && count > counts[2] || size > 96<<10 {
			t.Fatalf("got %v files after the restarts, with %d bytes at the end", counts, size)
		}
	}
}

func TestInterruptedScrubsReachEachTable(t *testing.T) {
	e := openWithMemTables(t, vfs.NewMem(), defaultMemTableBytes)
	for incarnation := range uint64(2) {
		check(t, errors.Join(e.WriteRecord(incarnation, 0, []byte("data")), e.Flush()))
	}
	dir, tables, err := e.tables()
	check(t, errors.Join(err, e.cfg.FS.Remove(e.cfg.FS.PathJoin(dir, tables[1]))))
	for range 64 {
		if errors.Is(e.Verify(t.Context(), func(context.Context, int) error { return context.Canceled }), ErrCorrupt) {
			return
		}
	}
	t.Fatal("no pass has begun with the last table")
}
