package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"mainstem/storage"
	"mainstem/storage/objectstore"
	"mainstem/storage/objectstore/coldstorage"
)

// nightly is the state of a cluster during one backup.
type nightly struct {
	cluster       string
	index, stored uint64
	isRestored    bool
}

// recorded is a Source with one response.
type recorded struct{ bytes.Buffer }

func (r *recorded) Open(context.Context, Request) (io.ReadCloser, error) { return io.NopCloser(r), nil }

func (n nightly) backUp(t *testing.T, store Store, day int) string {
	e := newFixture(t).engine
	b := e.NewBatch()
	if n.isRestored {
		b.SetBranchedAt(1)
	}
	if err := e.Commit(b, storage.Globals{Applied: n.index, Term: 1, Stored: n.stored}); err != nil {
		t.Fatal(err)
	}
	view, err := e.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	var source recorded
	Send(t.Context(), &source, Header{ClusterID: n.cluster, Index: n.index, TakenAt: time.Unix(1e9, 0).AddDate(0, 0, day)}, view, Request{})
	m, err := Create(t.Context(), store, &source, CreateConfig{Full: true})
	if err != nil {
		t.Fatal(err)
	}
	return m.ID
}

func TestRival(t *testing.T) {
	const none, larger, similar = "none", "a at 100, larger: true", "a at 100, larger: false"
	supersedes := func(newer, older string) bool { return strings.HasPrefix(newer, older+".") }
	for name, c := range map[string]struct {
		later  []nightly
		isCold bool // the data of the first backup
		want   string
	}{
		"the same cluster, emptied":       {later: []nightly{{"a", 200, 0, false}}, want: none},
		"an empty cluster":                {later: []nightly{{"b", 3, 0, false}}, want: larger},
		"several nights with some writes": {later: []nightly{{"b", 3, 0, false}, {"b", 900, 400, false}}, want: larger},
		"two reinstalls":                  {later: []nightly{{"b", 3, 0, false}, {"c", 3, 0, false}}, want: larger},
		"the empty cluster, restored":     {later: []nightly{{"b", 3, 0, false}, {"c", 9, 0, true}}, want: larger},
		"the first cluster, restored":     {later: []nightly{{"b", 3, 0, false}, {"c", 109, 0, true}}, want: none},
		"an older backup, restored":       {later: []nightly{{"a", 900, 9000, false}, {"b", 109, 1000, true}}, want: "ahead a"},
		"a new cluster of similar size":   {later: []nightly{{"b", 50, 900, false}}, want: similar},
		"cold, and an empty cluster":      {later: []nightly{{"b", 3, 0, false}}, isCold: true, want: larger},
		"cold, and a cluster with data":   {later: []nightly{{"b", 3, 1, false}}, isCold: true, want: similar},

		"a failover":               {later: []nightly{{"a.1", 90, 10, true}}, want: none},
		"the old site returns":     {later: []nightly{{"a.1", 150, 10, true}, {"a", 102, 1000, false}}, want: "successor a.1"},
		"the old site stays ahead": {later: []nightly{{"a.1", 150, 10, true}, {"a", 200, 1000, false}, {"a", 300, 1000, false}}, want: "successor a.1"},
		"the new site follows":     {later: []nightly{{"a.1", 150, 10, true}, {"a", 200, 1000, false}, {"a.1", 160, 10, true}}, want: none},
		"the night after a drill":  {later: []nightly{{"b", 150, 1000, true}, {"a", 200, 1000, false}}, want: "b at 150, larger: false"},
		"the source stays idle":    {later: []nightly{{"b", 150, 1000, true}, {"a", 102, 1000, false}, {"a", 104, 1000, false}}, want: "b at 150, larger: false"},
		"an old drill":             {later: []nightly{{"b", 150, 1000, true}, {"a", 200, 1000, false}, {"a", 300, 10, false}}, want: "b at 150, larger: false"},

		"two independent clusters": {later: []nightly{{"b", 150, 1000, false}, {"a", 102, 1000, false}}, want: "b at 150, larger: false"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := objectstore.Directory(t.TempDir())
			var store Store = dir
			newest := nightly{"a", 100, 1000, false}.backUp(t, dir, 0)
			if c.isCold {
				store = refusingStore{dir, newest + "/state", coldstorage.ErrUnreadable}
			}
			for i, n := range c.later {
				newest = n.backUp(t, dir, i+1)
			}
			for id, want := range map[string]string{"": c.want, newest: none} {
				chain, err := Load(t.Context(), store, id)
				if err != nil {
					t.Fatal(err)
				}
				got := none
				r, err := chain.Rival(t.Context(), supersedes)
				if r != nil && r.IsSuccessor {
					got = "successor " + r.ClusterID
				} else if r != nil && r.IsAhead && !r.NeedsChoice() {
					got = "ahead " + r.ClusterID
				} else if r != nil {
					got = fmt.Sprintf("%s at %d, larger: %t", r.ClusterID, r.Index, r.IsLarger)
				}
				if err != nil || got != want {
					t.Fatalf("ID %q: got %s, %v, want %s", id, got, err, want)
				}
			}
		})
	}
}
