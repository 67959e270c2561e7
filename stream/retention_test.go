package stream

import "testing"

func TestADueStreamKeepsItsPlaceInTheTrimQueue(t *testing.T) {
	for name, later := range map[string]Command{
		"append":    add("s", "x"),
		"new limit": SetPolicy{Name: "s", Parts: PartRetentionBytes, Policy: Policy{Retention: Retention{Bytes: 2}}},
	} {
		for level, delay := range map[byte]Time{steadyTrimsFeatureLevel - 1: 500, steadyTrimsFeatureLevel: 0} {
			r, c := newReplica(t), text("s", "a")
			r.level, c.Retention = level, Retention{Bytes: 1, Age: 600}
			r.must(c)
			r.must(add("s", "bc")) // brings the trim by age forward
			want := r.now + delay
			r.now += 500
			r.must(later)
			if got := r.streams["s"].TrimAt; got != want {
				t.Errorf("%s at level %d: got a trim at %d, want %d", name, level, got, want)
			}
		}
	}
}

func TestShortLivedForksDoNotPostponeACompaction(t *testing.T) {
	for level, want := range map[byte]Time{steadyTrimsFeatureLevel - 1: 900, steadyTrimsFeatureLevel: 400} {
		s := &State{Compaction: &Compaction{ForksEnd: 10, DueAt: 400}}
		(&decision{view: &replica{level: level}, now: 900}).releaseRows(s, 0)
		if got := s.Compaction.DueAt; got != want {
			t.Errorf("level %d: got a compaction at %d, want %d", level, got, want)
		}
	}
}

func TestTheAgeLimitFindsEachBoundary(t *testing.T) {
	const appends = 5 * expiredStepsMax
	r, c := newReplica(t), text("s", "")
	c.Retention.Age = 1
	r.must(c)
	began, starts := r.now, []uint64{0}
	for i := range appends {
		r.now++
		starts = append(starts, r.must(add("s", "abcdefg"[i%7:])).Next.Pos)
	}
	for expired, want := range starts {
		d := decision{view: r, now: began + 1000 + Time(expired)}
		if got := d.firstUnexpired(r.streams["s"]); got != want {
			t.Fatalf("%d expired appends: got %d, want %d", expired, got, want)
		}
	}
}

// The two searches can differ after a step back in time, and a replica of the previous level uses the binary one.
func TestEarlierLevelsKeepTheirSearchByAge(t *testing.T) {
	for level, want := range map[byte]uint64{steadyTrimsFeatureLevel - 1: 4, steadyTrimsFeatureLevel: 1} {
		r, c := newReplica(t), text("s", "")
		r.level, c.Retention.Age = level, 1
		r.must(c)
		began := r.now
		for _, at := range []Time{0, 900, 0, 0} {
			r.now = began + at
			r.must(add("s", "x"))
		}
		r.now = began + 1000
		if got := r.must(Trim{Name: "s"}).Earliest.Pos; got != want {
			t.Errorf("level %d: got %d, want %d", level, got, want)
		}
	}
}
