package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestNodeOfVersionBefore010IsRefused(t *testing.T) {
	d := events{&Discovery{log: slog.New(slog.DiscardHandler)}}
	for meta, want := range map[string]error{
		`{"i":"o1","p":"o1:1"}`:       errOlderVersion,
		`{"i":"o1","p":"o1:1","f":1}`: nil,
		``:                            nil, // not published yet
	} {
		if err := d.NotifyAlive(&memberlist.Node{Name: "o1", Meta: []byte(meta)}); !errors.Is(err, want) {
			t.Fatalf("metadata %q: got %v, want %v", meta, err, want)
		}
	}
}

func TestConflictsAreConfirmedLimitedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := events{&Discovery{cfg: Config{NodeID: "a"}, self: Node{ClusterID: "own"},
			log: slog.New(slog.DiscardHandler)}}
		twin := &memberlist.Node{Name: "a", Meta: []byte(`{"i":"a","p":"twin:1","f":1}`)}
		for _, want := range []int{0, ConflictsMax} {
			d.NotifyConflict(twin, twin)
			for i := range 10 * ConflictsMax {
				d.NotifyAlive(&memberlist.Node{Name: "o",
					Meta: fmt.Appendf(nil, `{"i":"o","p":"o:1","f":1,"c":"%d"}`, i)})
			}
			got := d.Conflicts()
			if len(got) != want || want > 0 && (got[0].Kind != DuplicateNodeID || got[1].Kind != OtherCluster) {
				t.Fatalf("got %v, want %d conflicts", got, want)
			}
			time.Sleep(conflictConfirmTime)
		}
		time.Sleep(conflictLife)
		if got := d.Conflicts(); len(got) != 0 {
			t.Fatalf("got %v, want none", got)
		}
	})
}

func TestANodeThatMayHaveMovedIsNoError(t *testing.T) {
	var log strings.Builder
	d := events{&Discovery{cfg: Config{NodeID: "a"}, log: slog.New(slog.NewTextHandler(&log, nil))}}
	d.NotifyConflict(&memberlist.Node{Name: "b", Port: 1}, &memberlist.Node{Name: "b", Port: 2})
	if got := log.String(); !strings.Contains(got, "level=WARN") || !strings.Contains(got, "none if the node has moved") {
		t.Errorf("got %s, want a warning that allows for a move", got)
	}
}
