package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// folderUsageByDefinition adds up the streams and producers of a folder.
func (n *node) folderUsageByDefinition(folder stream.Name) (u stream.Usage) {
	n.t.Helper()
	err := n.List("", "", func(name stream.Name, s *stream.State) bool {
		if name != folder && !strings.HasPrefix(string(name), string(folder)+"/") {
			return true
		}
		u.Add(s.StoredUsage(name))
		return n.EachProducer(s.Incarnation, func(id string, _ stream.ProducerState) bool {
			u.Bytes += stream.UsageOfProducer(id).Bytes
			return true
		}) == nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return u
}

func TestUsageOfFoldersFollowsAllChanges(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n, g := newNode(t), rand.New(rand.NewPCG(3, 4))
	names := []stream.Name{"u", "u/a", "u/a/", "u/a/1", "u/a/2", "u/a/x/1", "u/a-b/1", "u/ab/1", "u//1"}
	folders := []stream.Name{"u", "u/a", "u/a/x", "u/ab", "u/", "u/none"}
	for round := range 600 {
		name, other := names[g.IntN(len(names))], names[g.IntN(len(names))]
		text := strings.Repeat("x", 1+g.IntN(20))
		info, _, _ := n.Info(name)
		choices := [][]stream.Command{
			{create(name, text)}, {add(name, text), producedBy(name, text)}, {forkOf(name, other, nil, 0)},
			{forkOf(name, other, &stream.Offset{}, 1)}, {stream.Trim{Name: name, To: &info.Tail}},
			{stream.Delete{Name: name}}, {stream.Delete{Name: name}, stream.Erase{Name: name}, stream.ContinueErase{}},
			{producedBy(name, text), stream.Delete{Name: name}, create(name, "")},
			{stream.Append{Name: name, Lease: &stream.LeaseRequest{Seconds: 5, Will: text}}},
		}
		n.applyAt(stream.FeatureLevel, choices[g.IntN(len(choices))]...)
		for _, folder := range folders[:1+round/100] { // Later folders are counted when they have streams.
			got, err := n.FolderUsage(folder)
			if want := n.folderUsageByDefinition(folder); err != nil || got != want {
				t.Fatalf("round %d, folder %q: got %+v, %v; want %+v", round, folder, got, err, want)
			}
		}
	}
}

func TestFoldersAreCountedDuringCommits(t *testing.T) {
	const folders = 100
	n := newNode(t)
	var creates, appends []stream.Command
	for i := range folders {
		name := stream.Name(fmt.Sprint(i, "/s"))
		creates, appends = append(creates, create(name, "")), append(appends, add(name, "x"))
	}
	n.applyAt(stream.FeatureLevel, creates...)
	var counting sync.WaitGroup
	for i := range folders {
		counting.Go(func() {
			if _, err := n.FolderUsage(stream.Name(fmt.Sprint(i))); err != nil {
				t.Error(err)
			}
		})
		n.applyAt(stream.FeatureLevel, appends...)
	}
	counting.Wait()
	for i := range folders {
		folder := stream.Name(fmt.Sprint(i))
		got, ok := n.KnownFolderUsage(folder)
		if want := n.folderUsageByDefinition(folder); !ok || got != want {
			t.Fatalf("folder %q: got %+v, %t; want %+v", folder, got, ok, want)
		}
	}
}
