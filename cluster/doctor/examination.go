package doctor

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/vitals"
)

// Examination is the input of all checks.
type Examination struct {
	At          time.Time
	Members     []Member
	Directories []Directory
	Failing     *FailingSubscriptions // nil if unknown
	Refused     []vitals.Tally        // whom the limits of all members have refused most; nil if unknown
	Top         *vitals.Top           // nil if unknown
	// TokenVariable is the name of the environment variable with the admin token. Some fixes
	// mention it.
	TokenVariable string
}

// Member is the input from one node.
type Member struct {
	ID  string // empty if unknown
	URL string // empty if unknown

	Err      error    // why the status could not be read; the other fields are then empty
	Obstacle Obstacle // the kind of Err
	Status   cluster.Status

	Settings    map[string]string // by key; nil if they could not be read
	SettingsErr error
	KeyDigests  map[string]string // by the kind of keys; nil if the member reports none
}

// Responds reports whether the status of the member is known.
func (m Member) Responds() bool { return m.Err == nil }

// isAdmitted reports whether the node responds and is a member of a cluster.
func (m Member) isAdmitted() bool { return len(m.Status.Members) > 0 }

// Name returns the ID of the member, or its URL if the ID is unknown.
func (m Member) Name() string { return cmp.Or(m.ID, m.RedactedURL()) }

// RedactedURL returns the URL without its password.
func (m Member) RedactedURL() string {
	if u, err := url.Parse(m.URL); err == nil && u.User != nil {
		return u.Redacted()
	}
	return m.URL
}

// responding returns the members whose status is known.
func (x Examination) responding() []Member {
	return slices.DeleteFunc(slices.Clone(x.Members), func(m Member) bool { return !m.Responds() })
}

// admitted returns the nodes that respond and are members of a cluster.
func (x Examination) admitted() []Member {
	return slices.DeleteFunc(x.responding(), func(m Member) bool { return !m.isAdmitted() })
}

// view returns the status with the best information about the cluster: the status of the leader, or
// of a node that has a leader, or any status. It is empty if no member responds.
func (x Examination) view() (best cluster.Status) {
	rank := func(s cluster.Status) int {
		switch s.Leader {
		case "":
			return 0
		case s.NodeID:
			return 2
		}
		return 1
	}
	for i, m := range x.admitted() {
		if c := cmp.Compare(rank(m.Status), rank(best)); i == 0 || c > 0 || c == 0 && m.Status.Term > best.Term {
			best = m.Status
		}
	}
	return best
}

// latestMembers returns the members of the cluster. Disk, damage and version of a member that
// responds are from its own status, which is newer than what other members have.
// A member that responds to the doctor counts as reachable, even if its peers cannot reach it.
func (x Examination) latestMembers() []cluster.Member {
	members := slices.Clone(x.view().Members)
	for i, m := range members {
		for _, other := range x.responding() {
			for _, own := range other.Status.Members {
				if other.ID == m.NodeID && own.NodeID == m.NodeID {
					members[i].Disk, members[i].Damage, members[i].Version = own.Disk, own.Damage, own.Version
					members[i].Reachable = true
				}
			}
		}
	}
	return members
}
