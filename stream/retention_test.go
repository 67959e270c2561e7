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

func TestAnAgeLimitWaitsForAtMostAnEighthOrAnHour(t *testing.T) {
	for age, period := range map[uint64]Time{1: 125, 80: 10_000, 8 * 3600: 3_600_000, TTLSecondsMax: 3_600_000} {
		for incarnation := range uint64(300) {
			s, d := &State{Incarnation: incarnation * 977, Policy: Policy{Retention: Retention{Age: age}}}, decision{view: &replica{level: FeatureLevel}}
			times := map[Time]bool{}
			for at := Time(1e12); at < 1e12+period; at += period / 25 {
				due := d.ageTrimTime(s, at)
				if delay := due - at - Time(age)*1000; delay < 0 || delay >= period {
					t.Fatalf("age %d, incarnation %d: got a delay of %d ms, want less than %d", age, s.Incarnation, delay, period)
				}
				times[due] = true
			}
			if len(times) > 2 {
				t.Fatalf("age %d: the appends of one period have %d trims", age, len(times))
			}
		}
	}
}

func TestNeighboursAreTrimmedOneAfterTheOther(t *testing.T) {
	for level, step := range map[byte]Time{sharedTrimsFeatureLevel - 1: 0, sharedTrimsFeatureLevel: 1} {
		r := newReplica(t)
		r.level, r.now = level, 1e12-1
		for i, name := range []Name{"a", "b", "c"} {
			c := text(name, "old")
			c.Retention.Age = 80
			r.must(c)
			want := r.now + 80_000 + step*(1+Time(r.streams[name].Incarnation))
			if got := r.streams[name].TrimAt; got != want {
				t.Errorf("level %d, stream %d: got a trim at %d, want %d", level, i, got, want)
			}
		}
		r.now += 50_000
		r.must(add("a", "new"))
		want := r.streams["a"].TrimAt + 50_000
		r.now = r.streams["a"].TrimAt
		if earliest := r.must(Trim{Name: "a"}).Earliest.Pos; earliest != 3 || r.streams["a"].TrimAt != want {
			t.Errorf("level %d: got the start %d and the next trim at %d, want 3 and %d", level, earliest, r.streams["a"].TrimAt, want)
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
