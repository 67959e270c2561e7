package tier

import (
	"context"
	"errors"
	"testing"
	"time"

	"mainstem/storage"
	"mainstem/stream"
)

type oneMember struct{ Cluster }

func (oneMember) Membership() Membership {
	return Membership{ClusterID: "c", NodeID: "n1", Voters: []string{"n1"}, Applied: 2}
}

func TestUploadsContinueWhileAPurgeCannotBegin(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		a.change(t, func(b *storage.Batch) {
			b.PutTierState(stream.TierState{Owner: "c", Token: "t", Mode: stream.TierOn})
			b.PutConfirmedToken("n1", "t")
			b.PutPurges([]stream.PurgeState{{ID: 1}})
		})
		a.Cluster = oneMember{}
		u := &uploader{replica: a.tier.replica, last: stream.ObjectID{Epoch: 1}, checked: true}
		failure, attempts := errors.New("damaged record"), 0
		u.cfg.ClearLeftovers = func(context.Context) error { attempts++; return failure }
		for _, pause := range []time.Duration{0, 0, retryPause} {
			time.Sleep(pause)
			u.rewrites.searchAt = time.Time{} // write sets it
			if _, err := u.step(t.Context()); err != nil || u.rewrites.searchAt.IsZero() {
				t.Fatalf("the step has ended before write: %v", err)
			}
		}
		if !errors.Is(u.unreadable.problem, failure) || attempts != 2 {
			t.Errorf("got the problem %v after %d attempts, want the failure after 2", u.unreadable.problem, attempts)
		}
	})
}
