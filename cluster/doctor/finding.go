package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mainstem/internal/conditions"
)

// Finding is the result of a check for a node or for the cluster.
type Finding struct {
	Level   Level  `json:"level"`
	Check   string `json:"check"`
	Node    string `json:"node,omitempty"` // empty if the finding is about the cluster
	Message string `json:"message"`
	Risk    string `json:"risk,omitempty"`    // what can happen; empty at the level OK, except in a notice
	Fix     string `json:"fix,omitempty"`     // what the operator should do; empty like Risk
	Runbook string `json:"runbook,omitempty"` // name of a page in docs/runbooks

	Condition string    `json:"condition,omitempty"` // its kind, if a node has reported the finding
	Since     time.Time `json:"since,omitzero"`      // the start of the condition
}

// Report is the JSON form of all findings.
type Report struct {
	Findings []Finding `json:"findings"`
	Level    Level     `json:"level"`
}

// NewReport returns the report with the findings.
func NewReport(findings []Finding) Report { return Report{findings, MaxLevel(findings)} }

// runbooks has the runbook of each check that corresponds to an alert. A condition names its own.
var runbooks = map[string]string{
	"availability": "MemberDown", "peer connections": "MemberDown", "leader": "NoLeader", "clocks": "ClockSkew",
	"failure tolerance": "QuorumAtRisk", "lag": "ApplyLag", "backup": "BackupStale", "disk space": "DiskWatermark",
	"damage": "CorruptionDetected",
}

// Level is the severity of a finding.
type Level string

const (
	OK       Level = "ok"
	Unknown  Level = "unknown" // The input of the check is missing.
	Warning  Level = "warning"
	Critical Level = "critical"
)

// AtLeast reports whether a level is as severe as another one, or more severe.
func (l Level) AtLeast(other Level) bool { return l.rank() >= other.rank() }

func (l Level) rank() int { return slices.Index([]Level{OK, Unknown, Warning, Critical}, l) }

// WithoutInput reports whether the check had no input from any node.
func (f Finding) WithoutInput() bool { return f.Level == Unknown && f.Node == "" }

// IsNotice reports whether the finding is no problem itself, but can explain one.
func (f Finding) IsNotice() bool { return f.Level == OK && f.Fix != "" }

// rank puts a notice before the other findings of its level.
func (f Finding) rank() int {
	if f.IsNotice() {
		return 1
	}
	return 2 * f.Level.rank()
}

// MaxLevel returns the highest level of the findings.
func MaxLevel(findings []Finding) Level {
	l := OK
	for _, f := range findings {
		if !l.AtLeast(f.Level) {
			l = f.Level
		}
	}
	return l
}

// check looks for one kind of problem.
type check struct {
	name  string
	needs input
	ok    string // the message if run returns no results
	risk  string
	fix   string
	run   func(Examination) []result // nil if only conditions belong to the check
}

// result is a finding without the parts that are the same for all findings of the check.
type result struct {
	level   Level
	node    string
	message string
	fix     string // replaces the fix of the check
	risk    string // replaces the risk of the check

	isNotice  bool                 // shows the risk and the fix at the level OK, as for a condition
	condition conditions.Condition // zero if the check has found it
}

func (r result) withFix(format string, args ...any) result {
	r.fix = fmt.Sprintf(format, args...)
	return r
}

func okay(format string, args ...any) result {
	return result{level: OK, message: fmt.Sprintf(format, args...)}
}

func warning(node, format string, args ...any) result {
	return result{level: Warning, node: node, message: fmt.Sprintf(format, args...)}
}

func critical(node, format string, args ...any) result {
	return result{level: Critical, node: node, message: fmt.Sprintf(format, args...)}
}

// Findings runs all checks. It returns the most severe findings first.
func (x Examination) Findings() []Finding {
	var findings []Finding
	standing := x.conditions()
	checks := slices.Concat(clusterChecks(), memberChecks(), conditionChecks(x), subscriptionChecks(x), accessChecks(),
		limitChecks(), refusalChecks(x), exposureChecks(), directoryChecks())
	for _, c := range withOtherConditions(checks, standing) {
		for _, r := range x.results(c, x.resultsOf(c.name, standing)) {
			f := Finding{Level: r.level, Check: c.name, Node: r.node, Message: r.message, Condition: r.condition.Kind, Since: r.condition.Since}
			if r.level != OK || f.Condition != "" || r.isNotice {
				f.Risk, f.Fix = cmp.Or(r.risk, c.risk), cmp.Or(r.fix, c.fix)
			}
			if r.level.AtLeast(Warning) || f.IsNotice() {
				f.Runbook = cmp.Or(r.condition.Runbook, runbooks[c.name])
			}
			findings = append(findings, f)
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(b.rank(), a.rank()) })
	return findings
}

// results runs a check if it has input from at least one node, and adds the conditions that belong to it.
func (x Examination) results(c check, standing []result) []result {
	results := x.missing(c.needs)
	isWithoutInput := len(results) == 1 && results[0].node == ""
	// The level OK would also cover the nodes without input or with a condition.
	hidesOK := len(results) > 0 || slices.ContainsFunc(standing, func(r result) bool { return r.level != OK })
	if !isWithoutInput && c.run != nil {
		results = append(results, slices.DeleteFunc(c.run(x), func(r result) bool { return hidesOK && r.level == OK && r.node == "" && !r.isNotice })...)
	}
	results = append(results, standing...)
	if len(results) == 0 && c.ok != "" {
		return []result{okay("%s", c.ok)}
	}
	return results
}
