package fsm_test

import (
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/stream"
)

// applyAtLevel applies commands at the time 1000 and the newest feature level.
func applyAtLevel(n *node, edit func(envelope []byte), commands ...stream.Command) []stream.Result {
	l := entry(n.AppliedIndex()+1, 1000, commands...)
	stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
	if edit != nil {
		edit(l.Data)
	}
	return n.ApplyBatch([]*raft.Log{l})[0].([]stream.Result)
}

// newErasedNode has a live, a deleted and an erased stream in the folders open/ and blocked/.
func newErasedNode(t *testing.T) *node {
	n := newNode(t)
	for _, folder := range []stream.Name{"open/", "blocked/"} {
		applyAtLevel(n, nil, create(folder+"live", "x"), create(folder+"deleted", "x"), create(folder+"erased", "x"),
			forkOf("a/"+folder+"fork", folder+"deleted", nil, 0), forkOf("b/"+folder+"fork", folder+"erased", nil, 0),
			stream.Delete{Name: folder + "deleted"}, stream.Delete{Name: folder + "erased"}, stream.Erase{Name: folder + "erased"})
	}
	applyAtLevel(n, nil, stream.BlockFolder{Folder: stream.DigestOf("blocked/"), Seconds: 60, BlocksMax: 1})
	return n
}

func TestLateWritesGetTheRejectionOfTheLog(t *testing.T) {
	for name, isLate := range map[stream.Name]bool{
		"open/live": false, "open/missing": false, "open/deleted": false, "open/erased": true,
		"blocked/live": false, "blocked/missing": true, "blocked/deleted": true, "blocked/erased": true,
	} {
		creating, continuing := add(name, "x"), add(name, "x")
		creating.Create, continuing.Create, continuing.Producer = &stream.Policy{}, &stream.Policy{}, &stream.Producer{ID: "p", Seq: 1}
		conditional := forkOf("open/new", name, nil, 0)
		conditional.If = &stream.Precondition{Incarnation: 1}
		for _, c := range []stream.Command{
			create(name, ""), forkOf(name, "open/live", nil, 0), add(name, "x"), creating, continuing,
			stream.Append{Name: name, Close: true}, stream.SetLabels{Name: name, Labels: "a=b"},
			stream.SetPolicy{Name: name, Parts: stream.PartLifetime}, stream.Delete{Name: name}, stream.Trim{Name: name},
			stream.Erase{Name: name}, stream.Touch{Name: name}, forkOf("open/new", name, nil, 0), conditional,
		} {
			n := newErasedNode(t)
			early, isErased, err := n.RejectLate(c, func() stream.Time { return 1000 })
			want := applyAtLevel(n, nil, c)[0].Rejection
			mustReject := isLate && want != nil
			if err != nil || (early != nil || mustReject) && !reflect.DeepEqual(early, want) || early != nil && isErased != isLate {
				t.Errorf("%+v: got %v, %v, %v, want %v", c, early, isErased, err, want)
			}
			if got := n.engine.Reclaimer().Backlog().LateIndex != 0; got != mustReject {
				t.Errorf("%+v: another round is due: %v, want %v", c, got, mustReject)
			}
		}
	}
}

func TestAnEndedBlockRejectsNoCreationBeforeItIsRemoved(t *testing.T) {
	n := newErasedNode(t)
	for now, want := range map[stream.Time]bool{60_999: true, 61_000: false} {
		if rej, _, err := n.RejectLate(create("blocked/new", ""), func() stream.Time { return now }); err != nil || (rej != nil) != want {
			t.Errorf("at %d: got %v, %v", now, rej, err)
		}
	}
}

func TestErasedBytesThatReturnToTheLogCauseARound(t *testing.T) {
	fork := forkOf("open/fork", "blocked/missing", nil, 1)
	fork.Fork.Loaded = &stream.LoadedBytes{Data: []byte("x")}
	for name, bringBack := range map[string]func(*node){
		"copy for a fork": func(n *node) { applyAtLevel(n, nil, fork) },
		"renewal":         func(n *node) { applyAtLevel(n, nil, stream.RenewLease{Name: "blocked/missing"}) },
		"repeated batch": func(n *node) {
			session := applyAtLevel(n, nil, stream.OpenSession{})[0].Outcome.Session
			inSession := func(envelope []byte) { stream.SetSession(envelope, session, 1, 0) }
			applyAtLevel(n, inSession, add("blocked/live", "x"))
			applyAtLevel(n, nil, stream.Delete{Name: "blocked/live"}, stream.Purge{})
			if result := applyAtLevel(n, inSession, add("blocked/live", "x"))[0]; result.Rejection != nil {
				t.Fatal(result.Rejection)
			}
		},
	} {
		n := newErasedNode(t)
		bringBack(n)
		if got := n.engine.Reclaimer().LateWrites(); len(got) != 1 || got[1000] != n.AppliedIndex() {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestALateWriteIsNotedForEachOfItsBlocks(t *testing.T) {
	n := newErasedNode(t)
	inner := entry(n.AppliedIndex()+1, 2000, stream.BlockFolder{Folder: stream.DigestOf("blocked/inner/"), Seconds: 1, BlocksMax: 2},
		add("blocked/inner/a", "x"))
	stream.RaiseFeatureLevel(inner.Data, stream.FeatureLevel)
	n.ApplyBatch([]*raft.Log{inner})
	if got := n.engine.Reclaimer().LateWrites(); got[1000] != inner.Index || got[2000] != inner.Index {
		t.Errorf("got %v", got)
	}
}
