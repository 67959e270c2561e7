package sim

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// exportedPairs is a backup in memory.
type exportedPairs [][2][]byte

func (p *exportedPairs) Range(storage.RecordRange) error { return nil }

func (p *exportedPairs) Pair(key, value []byte) error {
	*p = append(*p, [2][]byte{bytes.Clone(key), bytes.Clone(value)})
	return nil
}

func (p exportedPairs) importInto(to *storage.Importer) (err error) {
	for i := 0; err == nil && i < len(p); i++ {
		err = to.Add(p[i][0], p[i][1])
	}
	return err
}

// restoreInPlace stops a node, and replaces its directory by a restore of its backup.
func restoreInPlace(t *testing.T, c *Cluster, id string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	v, err := c.Node(id).Engine.View()
	check(err)
	g, err := v.Globals()
	check(err)
	var pairs exportedPairs
	check(v.Export(t.Context(), func(uint64) (uint64, bool) { return 0, false }, &pairs))
	v.Close()
	c.Stop(id)
	check(os.RemoveAll(string(c.DataDir(id))))
	r := recovery.Restoration{Backup: "b", Index: g.Applied, Term: g.Term, NodeID: id, Address: c.addr(id), Import: pairs.importInto}
	_, err = recovery.Restore(c.DataDir(id), r, recovery.Options{})
	check(err)
}

// The scenarios with random faults cover power cuts and received snapshots.
func TestTailsSurviveARollbackAndARestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		level, held := byte(stream.FeatureLevel), stream.FeatureLevel-1
		c := New(t, Options{Dir: dir, OnDisk: true, Nodes: 1, ChecksTails: true, Cluster: func(cfg *cluster.Config) {
			cfg.Level, cfg.MaxLevel, cfg.PackAboveRate = new(level), held, 1
		}})
		ends := map[string]uint64{}
		write := func(kind string) {
			for i, size := range []int{10, stream.MediumBytesMin, 10} {
				name := fmt.Sprint(kind, i)
				if ends[name] == 0 {
					request(t, c.Node("n1"), "PUT", name, Headers{"Content-Type": "text/plain", "Stream-Retention-Bytes": "5000"}, "", 201)
				}
				for range i + 1 {
					ends[name] += uint64(size)
					if got := request(t, c.Node("n1"), "POST", name, text, strings.Repeat("x", size), 204).Next().Pos; got != ends[name] {
						t.Fatalf("%s: got the tail %d, want %d", name, got, ends[name])
					}
				}
			}
		}
		for _, stop := range []func(){
			func() { c.Crash("n1") },
			func() { c.Stop("n1"); level-- },
			func() { c.Crash("n1"); level, held = stream.FeatureLevel, 0 },
			func() { restoreInPlace(t, c, "n1") },
			func() { c.Stop("n1") },
		} {
			write("idle")
			time.Sleep(15 * time.Second)
			write("active")
			if err := c.Node("n1").Engine.Flush(); err != nil {
				t.Fatal(err)
			}
			write("unflushed")
			stop()
			c.Start("n1")
			c.WaitReady()
		}
	})
}
