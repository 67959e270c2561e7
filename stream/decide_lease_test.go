package stream

import "testing"

func heartbeat(r LeaseRequest) Append { return Append{Name: "a", Lease: &r} }

// leased returns a replica with the stream "a", which has a lease and the producer "p" in epoch 1.
// The command expires this lease.
func leased(t *testing.T) (*replica, ExpireLease) {
	r, c := newReplica(t), text("a", "")
	c.Lease = &LeaseRequest{Seconds: 5, Will: "!"}
	r.must(c)
	r.must(by(add("a", "x"), "p", 1, 0))
	return r, ExpireLease{Name: "a", Version: r.Stream("a").LeaseVersion()}
}

func TestWhatPreventsTheExpiryOfALease(t *testing.T) {
	same := heartbeat(LeaseRequest{Seconds: 5})
	for name, c := range map[string]struct {
		command  Command
		code     Code
		prevents bool
	}{
		"append":                 {add("a", "y"), 0, true},
		"duplicate":              {by(add("a", "x"), "p", 1, 0), 0, true},
		"heartbeat":              {same, 0, true},
		"heartbeat, any seq":     {by(same, "p", 1, 99), 0, true},
		"heartbeat, renew only":  {heartbeat(LeaseRequest{Seconds: 5, Will: "!", RenewOnly: true}), 0, true},
		"end of the lease":       {heartbeat(LeaseRequest{}), 0, true},
		"renewal after a limit":  {RenewLease{"a"}, 0, true},
		"append above the limit": {add("a", "much too long"), StreamFull, true},
		"heartbeat, old epoch":   {by(same, "p", 0, 0), ProducerFenced, false},
		"append, old epoch":      {by(add("a", "y"), "p", 0, 1), ProducerFenced, false},
		"gap":                    {by(add("a", "y"), "p", 1, 5), ProducerGap, false},
		"forbidden duration":     {heartbeat(LeaseRequest{Seconds: 1, RenewOnly: true}), LeaseNotAllowed, false},
		"forbidden will":         {heartbeat(LeaseRequest{Seconds: 5, Will: "?", RenewOnly: true}), LeaseNotAllowed, false},
		"forbidden end":          {heartbeat(LeaseRequest{RenewOnly: true}), LeaseNotAllowed, false},
		"read":                   {Touch{"a"}, 0, false},
		"fork":                   {fork("f", "a", nil, 0), 0, false},
		"repeated create":        {Create{Name: "a", ContentType: "text/plain", Lease: &LeaseRequest{Seconds: 9}}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			r, expire := leased(t)
			r.limits.StreamBytes = 5
			if c.code == 0 {
				r.must(c.command)
			} else {
				r.rejected(c.code, c.command)
			}
			if closed := r.must(expire).Closed; closed == c.prevents || closed && r.text("a") != "x!" {
				t.Fatalf("closed %v, data %q", closed, r.text("a"))
			}
			if p, _ := r.Producer(r.Stream("a").Incarnation, "p"); p != (ProducerState{Epoch: 1}) {
				t.Fatalf("the producer has changed to %+v", p)
			}
		})
	}
}

func TestAnExpiryDoesNotApplyToALaterLease(t *testing.T) {
	start := heartbeat(LeaseRequest{Seconds: 5})
	again := text("a", "x")
	again.Lease = start.Lease
	for name, commands := range map[string][]Command{
		"same stream": {heartbeat(LeaseRequest{}), start},
		"new stream":  {Delete{Name: "a"}, again},
	} {
		r, expire := leased(t)
		for _, c := range commands {
			r.must(c)
		}
		if r.must(expire).Closed {
			t.Errorf("%s: the stream was closed", name)
		}
	}
}

func TestTheWillIsAppendedOnceIfItFits(t *testing.T) {
	for limit, want := range map[uint64]string{0: "x!", 1: "x"} {
		r, expire := leased(t)
		r.limits.StreamBytes = limit
		r.must(expire)
		r.must(expire)
		r.rejected(Closed, heartbeat(LeaseRequest{Seconds: 5}))
		if got := r.text("a"); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}

func TestClosedAndDeletedStreamsAndForksHaveNoLease(t *testing.T) {
	for _, end := range []Command{Append{Name: "a", Close: true}, Delete{Name: "a"}} {
		r, _ := leased(t)
		r.must(fork("f", "a", nil, 0))
		r.must(end)
		if a, f := r.Stream("a").Lease, r.Stream("f").Lease; a.Active() || f.Active() {
			t.Errorf("after %T: the source has %+v, and the fork %+v", end, a, f)
		}
	}
}
