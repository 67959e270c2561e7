package subscriptions

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mainstem/auth"
	"mainstem/cluster/doctor/triage"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	// stuckMax limits the failing streams in the description of a subscription, and also the long-running and the deferred ones.
	stuckMax = 100
	// stuckAfter is the time without progress from which a leased stream is shown.
	stuckAfter = 5 * time.Second
	// The oldest leases of a worker come first, and only so many are checked.
	checkedLeasesMax = 64
	shownWorkersMax  = 1000
)

// groupBody has the members of a subscription's description that concern fetch.
type groupBody struct {
	Pending  uint64       `json:"pending_streams,omitempty"`
	Failing  int          `json:"failing_streams,omitempty"`
	Workers  []workerBody `json:"workers,omitempty"`
	Stuck    []stuckBody  `json:"stuck,omitempty"`
	Deferred []stuckBody  `json:"deferred,omitempty"`
}

type workerBody struct {
	Worker   string      `json:"worker"`
	Streams  int         `json:"streams"`
	ActiveAt stream.Time `json:"active_at"`
	Failing  bool        `json:"failing,omitempty"`
	Stopping bool        `json:"stopping,omitempty"`
	Absent   bool        `json:"absent,omitempty"`
}

type stuckBody struct {
	Stream       stream.Name `json:"stream"`
	Index        *uint64     `json:"index,omitempty"`
	Attempts     uint64      `json:"attempts"`
	Crashes      uint64      `json:"crashes,omitempty"`
	Lag          *uint64     `json:"lag,omitempty"`
	Error        string      `json:"error,omitempty"`
	RetryAt      stream.Time `json:"retry_at,omitempty"`
	Worker       string      `json:"worker,omitempty"`
	RunningSince stream.Time `json:"running_since,omitempty"`

	Cause triage.Kind `json:"cause,omitempty"`
}

// describeGroup returns the workers of a subscription, and its streams in a folder that fail, wait with a reason, or make
// no progress.
func (a *API) describeGroup(c *request.Context, sub *subs.Subscription, folder string) (b groupBody, failed error) {
	if a.Groups == nil || sub.Group.Version == 0 && sub.Config.Kind != subs.FetchOnly {
		return b, nil
	}
	b.Pending, b.Failing = sub.Pending, sub.Group.FailingLinks
	link := func(name stream.Name) subs.LinkInfo {
		l, _, err := a.Subscriptions.Link(sub.Number, name)
		failed = cmp.Or(failed, err)
		return l
	}
	collect := func(into *[]stuckBody, applies func(subs.Work) bool) func(stream.Name, string) bool {
		return func(name stream.Name, text string) bool {
			if l := link(name); applies(l.Work) {
				if l.Trimmed || !a.mayShowError(c, name) { // The message can have been erased.
					text = ""
				}
				*into = append(*into, a.describeStuck(l, text))
			}
			return len(*into) < stuckMax
		}
	}
	err := cmp.Or(
		a.Groups.EachLinkError(sub.Number, folder, collect(&b.Stuck, subs.Work.IsFailing)),
		a.Groups.EachWaitReason(sub.Number, folder, collect(&b.Deferred, func(w subs.Work) bool { return w.IsDeferred })))
	now := a.Replica.LatestLogTime()
	failing, stuckAt := len(b.Stuck), now.Add(-stuckAfter)
	err = cmp.Or(err, a.Groups.EachWorker(sub.Number, func(w *subs.Worker) bool {
		if !w.IsStopping || len(w.Leases) > 0 {
			b.Workers = append(b.Workers, workerBody{w.Name, len(w.Leases), w.ActiveAt, w.IsFailing(), w.IsStopping, sub.IsAbsent(w, now)})
		}
		w.Leases = slices.DeleteFunc(w.Leases, func(l subs.Lease) bool { return !strings.HasPrefix(string(l.Stream), folder) })
		slices.SortFunc(w.Leases, func(a, b subs.Lease) int { return cmp.Compare(a.Token, b.Token) })
		for _, lease := range w.Leases[:min(len(w.Leases), checkedLeasesMax)] {
			l := link(lease.Stream)
			if l.Work.Hold != subs.Leased || l.Work.Lease != lease.Token {
				continue
			}
			i := slices.IndexFunc(b.Stuck[:failing], func(s stuckBody) bool { return s.Stream == l.Name })
			if i < 0 && l.Work.At <= stuckAt && len(b.Stuck) < failing+stuckMax {
				i, b.Stuck = len(b.Stuck), append(b.Stuck, a.describeStuck(l, ""))
			}
			if i >= 0 {
				b.Stuck[i].Worker, b.Stuck[i].RunningSince = w.Name, l.Work.At
			}
		}
		return len(b.Workers) < shownWorkersMax
	}))
	return b, cmp.Or(failed, err)
}

func (a *API) describeStuck(l subs.LinkInfo, text string) stuckBody {
	b := stuckBody{Stream: l.Name, Attempts: l.Work.Attempts, Crashes: l.Work.Crashes, Error: text, RetryAt: l.Work.DeadlineAt()}
	b.Cause = triage.CauseOf(l.Work)
	if !l.Work.IsFailing() {
		b.Attempts = 0
	}
	b.Index, b.Lag = a.lagOf(l)
	if l.Trimmed { // After a trim, the next message is not the one that failed.
		b.Index = nil
	}
	return b
}

// nextIndex returns the index of the first message that is not done. ok is false if the stream has no indexes.
func (a *API) nextIndex(l subs.LinkInfo) (index uint64, ok bool) {
	if a.Groups == nil {
		return 0, false
	}
	index, err := a.Groups.IndexAt(l.Name, l.Resume)
	if !l.Trimmed {
		index += l.Work.Done
	}
	return index, err == nil
}

// mayShowError reports whether the client may see the error of a handler, which can quote a message.
func (a *API) mayShowError(c *request.Context, name stream.Name) bool {
	return c.Principal == nil || c.Principal.Can(auth.Admin, "") || a.mayInline(c, name)
}
