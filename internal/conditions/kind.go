package conditions

import (
	"cmp"
	"slices"
	"time"
)

// Severity rates a condition.
type Severity string

// The values of Severity.
const (
	// Notice is a hint that a stranger or a busy machine can cause. It has the level ok in doctor, and debug in the log.
	Notice Severity = "notice"
	// Advice is a weakness of a node that works. Doctor shows it as a warning. The node is healthy, and the alert Condition omits it.
	Advice   Severity = "advice"
	Warning  Severity = "warning"  // It needs attention.
	Critical Severity = "critical" // Clients fail, or data or access control is at risk. It needs immediate action.
)

// rank treats the unknown severity of a later version as a warning.
func (s Severity) rank() int {
	switch s {
	case Notice:
		return -1
	case Advice:
		return 0
	case Critical:
		return 2
	default:
		return 1
	}
}

// IsProblem reports whether a node with a condition of this severity is not healthy.
func (s Severity) IsProblem() bool { return s.rank() > 0 }

// Kind describes one way in which a node can be broken.
type Kind struct {
	Name     string // in the metric, the log and JSON, such as key_set_unavailable; a release fixes it
	Check    string // the name of its findings in doctor, such as "access control"; kinds can share it
	Severity Severity
	Summary  string // what is wrong, such as "the key set cannot be fetched"; it is also the message in the log
	Risk     string // what happens while it stands
	Fix      string // what the operator should do
	Runbook  string // the name of a page in docs/runbooks that mentions Name
	Ends     string // for the reference, such as "with the next successful fetch"

	// After is the time for which a fault must last, or be repeated, before it is a condition. It hides what is normal
	// during a start, an election or a rolling restart.
	After time.Duration
	// Lasts is the time for which a condition stands after the last Report. Choose it longer than the pause between two
	// attempts. A kind for Watch has none.
	Lasts time.Duration

	// HasOwnAlert is true if the alert with the name of Runbook covers the kind. The alert Condition then omits it.
	HasOwnAlert bool
	// ShowsSubject is true if the message names the subject, because the cause does not.
	ShowsSubject bool
	// CauseIsMessage is true if the cause is a whole message that also names the node.
	CauseIsMessage bool
	// IsOfMembers is true if each node derives the kind from the reports of all members. The status shows the view of its
	// own node without the delay of After, and doctor compares the views.
	IsOfMembers bool
	// IsLoggedByPart is true if the part logs the events itself with more details, such as each damaged file,
	// or in a line whose fields a release has fixed.
	IsLoggedByPart bool
}

// declared changes only while the variables of this package are initialised.
var declared []*Kind

func declare(k Kind) *Kind {
	declared = append(declared, &k)
	return &k
}

// Kinds returns all kinds, sorted by name.
func Kinds() []*Kind {
	return slices.SortedFunc(slices.Values(declared), func(a, b *Kind) int { return cmp.Compare(a.Name, b.Name) })
}

// KindOf returns the kind of a condition, or an empty one if a later version has added it.
func KindOf(c Condition) *Kind {
	if i := slices.IndexFunc(declared, func(k *Kind) bool { return k.Name == c.Kind }); i >= 0 {
		return declared[i]
	}
	return &Kind{}
}

// Alert returns the name of the alert that fires for the kind.
func (k *Kind) Alert() string {
	if k.HasOwnAlert {
		return "Mainstem" + k.Runbook
	}
	return "MainstemCondition"
}
