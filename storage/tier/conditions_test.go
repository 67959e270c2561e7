package tier

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/storage"
	"mainstem/stream"
)

func TestConditionsOfTheTierStartAndEnd(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		const limit = 1 << 30
		list, marker, store := conditions.New(conditions.Config{NodeID: "n1"}), MarkerName("c", "t"), a.tier.store
		a.Cluster, a.tier.cfg.Conditions, a.objects[marker] = oneMember{}, list, []byte(marker)
		a.tier.watchConditions()
		stores := func(bytes uint64) func() {
			return func() {
				b := a.tier.engine.NewBatch()
				b.PutTierState(stream.TierState{Owner: "c", Token: "t", Mode: stream.TierOn, LocalBytes: limit})
				b.PutConfirmedToken("n1", "t")
				if err := a.tier.engine.Commit(b, storage.Globals{Applied: 2, Stored: bytes}); err != nil {
					t.Fatal(err)
				}
			}
		}
		stores(limit)()
		problems := func() []conditions.Condition {
			if a.tier.store != nil {
				_, _ = a.tier.checkStore(t.Context())
			}
			list.Check()
			return slices.DeleteFunc(list.Current(), func(c conditions.Condition) bool { return !c.Severity.IsProblem() })
		}
		for want, damage := range map[string]func(){
			"n1 cannot read the marker":  func() { a.objects[marker] = make([]byte, len(marker)) },
			"n1 has no tier.url":         func() { a.tier.store = nil },
			"n1 shares the object store": func() { a.tier.conflict.set(errors.New("a copy")) },
		} {
			c := conditionstest.Cycle(t, conditions.TierUnavailable, problems, damage, func() {
				a.objects[marker], a.tier.store = []byte(marker), store
				a.tier.conflict.set(nil)
			})
			if !strings.Contains(c.Message, want) {
				t.Errorf("got %+v, want %q", c, want)
			}
		}
		conditionstest.Cycle(t, conditions.TierBacklog, problems, stores(2*limit), stores(limit*3/2))
		conditionstest.Cycle(t, conditions.TierDamaged, problems, func() {
			clear(a.objects[ObjectName("c", a.extents[0].Object)])
			a.wantLoads(t, 0, 1, ErrDamaged)
			synctest.Wait() // The reads ahead find more damage, and the hour begins with the last find.
		}, func() { time.Sleep(time.Hour) })
	})
}
