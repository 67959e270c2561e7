package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
)

// Severity rates the state of a cluster.
type Severity string

// The values of Severity.
const (
	SeverityOK       Severity = "ok"
	SeverityWarning  Severity = "warning"  // Writes are accepted, but there is a problem.
	SeverityCritical Severity = "critical" // Writes are not accepted.
)

// Summary is the short form of a Status.
type Summary struct {
	Level         Severity `json:"level"`
	Text          string   `json:"text"` // one sentence: are writes accepted, how many nodes may fail, since when
	AcceptsWrites bool     `json:"accepts_writes"`
	// Since is the time at which this node detected the last change of AcceptsWrites or of the failure
	// tolerance. It is never before the start of this node.
	Since    time.Time `json:"since"`
	Problems []Problem `json:"problems"` // the reasons for the level
}

// Problem is something that needs the attention of an operator.
type Problem struct {
	Message string    `json:"message"`
	Fix     string    `json:"fix"`
	Since   time.Time `json:"since,omitzero"`
}

// summarizer creates summaries, and holds the time of the last change.
type summarizer struct {
	last atomic.Pointer[Status] // only watchSummary writes it

	mu        sync.Mutex // guards the fields below
	accepts   bool
	tolerance int
	since     time.Time
}

// summarize returns the summary of a status. failure is the cause of Node.writeFault.
func (s *summarizer) summarize(st Status, failure string, now time.Time) Summary {
	text, accepts := describeWrites(st, failure)
	since := s.observe(accepts, st.FailureTolerance, now)
	summary := Summary{
		Level: SeverityOK, AcceptsWrites: accepts, Since: since.UTC(), Problems: problemsOf(st),
		Text: fmt.Sprintf("%s (for %s, since %s UTC).", text, FormatAge(now.Sub(since)),
			since.UTC().Format(time.DateTime)),
	}
	switch {
	case !accepts:
		summary.Level = SeverityCritical
	case len(summary.Problems) > 0:
		summary.Level = SeverityWarning
	}
	return summary
}

// observe returns the time since which the cluster is in this state.
func (s *summarizer) observe(accepts bool, tolerance int, now time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !accepts {
		tolerance = 0 // an outage does not begin again when another node fails
	}
	if s.since.IsZero() || accepts != s.accepts || tolerance != s.tolerance {
		s.accepts, s.tolerance, s.since = accepts, tolerance, now
	}
	return s.since
}

// describeWrites says whether writes are accepted. Without a leader, the text is only about this node,
// because the nodes that it cannot reach may have a quorum.
func describeWrites(st Status, failure string) (text string, accepted bool) {
	voters, reachable := countVoters(st.Members)
	node := "node"
	if slices.ContainsFunc(st.Members, func(m Member) bool { return m.ReadReplica }) {
		node = "voter"
	}
	full := slices.IndexFunc(st.Conditions, func(c conditions.Condition) bool { return c.Kind == conditions.LimitReached.Name && c.Node == "" })
	switch {
	case len(st.Members) == 0:
		return fmt.Sprintf("Node %s accepts no writes, because it is not a member of a cluster yet", st.NodeID), false
	case st.Leader == "" && reachable <= voters/2:
		return fmt.Sprintf("Node %s accepts no writes, because it reaches %d of %d voters and needs %d",
			st.NodeID, reachable, voters, voters/2+1), false
	case st.Leader == "":
		return fmt.Sprintf("Node %s accepts no writes, because it has no leader", st.NodeID), false
	case cannotForward(st):
		return fmt.Sprintf("Node %s accepts no writes, because it cannot connect to the leader %s", st.NodeID, st.Leader), false
	case failure != "":
		return failure, false
	case len(st.OutOfSpace) > 0:
		return fmt.Sprintf("The cluster accepts no new data, because the disk of %s is full",
			strings.Join(st.OutOfSpace, ", ")), false
	case full >= 0:
		return "The store is full: " + st.Conditions[full].Message, false
	case len(withoutReadReplicas(st.Members)) == 1:
		return "The cluster accepts writes, and its only " + node + " must not fail", true
	case st.FailureTolerance == 0:
		return "The cluster accepts writes, but no " + node + " may fail", true
	}
	return fmt.Sprintf("The cluster accepts writes, and %d of %d %ss may fail", st.FailureTolerance,
		countCommitters(st.Members), node), true
}

func problemsOf(st Status) []Problem {
	problems := []Problem{}
	for _, c := range st.Conditions {
		if !c.Severity.IsProblem() || c.Kind == conditions.CertificateExpiry.Name {
			continue
		}
		p := Problem{Message: c.Message, Fix: c.Fix, Since: c.Since}
		if !conditions.KindOf(c).IsOfMembers {
			p.Fix = c.Remedy()
		}
		problems = append(problems, p)
	}
	return problems
}

// FormatAge returns a duration for people, with at most two units, such as 3h12m.
func FormatAge(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= day:
		return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
	case d >= time.Hour:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return max(d, 0).Truncate(time.Second).String()
}

// watchSummary updates Summary.Since and lastStatus until the node closes, also if no client requests the status.
func (n *Node) watchSummary() {
	for {
		leader := n.group.Leader()
		st := n.Status(n.ctx)
		n.summary.last.Store(&st)
		n.reports.strain.observeLeader(st.Leader, st.Term)
		select {
		case <-leader.Changed:
		case due := <-tasks.NextTick(n.cfg.StatusInterval):
			delay := time.Since(due)
			n.reports.strain.observeTimer(delay)
			n.group.ObservePause(delay)
		case <-n.ctx.Done():
			return
		}
	}
}
