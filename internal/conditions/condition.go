package conditions

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// textBytesMax limits each text of a Fault, because errors can repeat the responses of other servers.
const textBytesMax = 600

// Fault is what a part of a node has found. Operators see it in the status and in the log, so it must contain no
// credential, and only Names can have the name of a user or a stream. Other text from a client must be quoted.
type Fault struct {
	Subject string // tells the conditions of one kind apart, such as a member or a setting; mostly ""
	Cause   string // the details, such as the last error; it can change while the condition stands
	Names   string // follows the message in the status; the log omits it, because an erase cannot reach a log

	Severity    Severity // "": that of the kind
	Fix         string   // "": that of the kind
	IsOfCluster bool     // true if it is about the cluster; the status then lists it once, whichever nodes report it
}

// Condition is a fault that stands. It contains its texts, because the node or the command that shows it can be older
// than the node that has it.
type Condition struct {
	Kind     string    `json:"kind"`
	Subject  string    `json:"subject,omitempty"`
	Node     string    `json:"node,omitempty"` // "" if it is about the cluster
	Severity Severity  `json:"severity"`
	Since    time.Time `json:"since,omitzero"` // by the clock of its node
	Message  string    `json:"message"`        // the node, what is wrong, and the cause
	Risk     string    `json:"risk"`
	Fix      string    `json:"fix"`
	Check    string    `json:"check"`
	Runbook  string    `json:"runbook"`
}

// Condition describes a fault of this kind on a node.
func (k *Kind) Condition(node string, f Fault, since time.Time) Condition {
	c := Condition{Kind: k.Name, Subject: f.Subject, Node: node, Severity: cmp.Or(f.Severity, k.Severity), Since: since.UTC(),
		Message: k.Summary, Risk: k.Risk, Fix: cmp.Or(f.Fix, k.Fix), Check: k.Check, Runbook: k.Runbook}
	if k.ShowsSubject {
		c.Message += " (" + f.Subject + ")"
	}
	if f.Cause != "" {
		c.Message += ": " + f.Cause
	}
	if f.IsOfCluster {
		c.Node = ""
	}
	switch {
	case k.CauseIsMessage:
		c.Message = f.Cause
	case c.Node != "":
		c.Message = "on " + node + ", " + c.Message
	}
	if f.Names != "" {
		c.Message += " (" + f.Names + ")"
	}
	return c
}

// Is reports whether both describe the same fault, possibly at different times.
func (c Condition) Is(o Condition) bool {
	return c.Kind == o.Kind && c.Subject == o.Subject && c.Node == o.Node
}

// Remedy returns the fix with the path of the runbook.
func (c Condition) Remedy() string {
	if strings.Contains(c.Fix, "docs/") {
		return c.Fix
	}
	return c.Fix + ": docs/runbooks/" + c.Runbook + ".md"
}

// Merge returns one condition for each kind, subject and node, the most severe first. Of equal ones, it keeps the first.
func Merge(lists ...[]Condition) (merged []Condition) {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(b.Severity.rank(), a.Severity.rank()),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Subject, b.Subject))
	})
	for _, c := range all {
		if !slices.ContainsFunc(merged, c.Is) {
			merged = append(merged, c)
		}
	}
	return merged
}

// OneLine returns a text that is short, valid and safe for a terminal.
func OneLine(text string) string {
	if len(text) > textBytesMax {
		text = strings.ToValidUTF8(text[:textBytesMax], "") + "..."
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
