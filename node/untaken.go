package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"mainstem/fsm"
	"mainstem/internal/conditions"
)

// Any client can choose these names, so the condition has only a few, and only their beginnings.
const (
	untakenFoldersNamed   = 3
	untakenFolderBytesMax = 120
)

// watchUntaken keeps n.untaken current while this node leads.
func (n *Node) watchUntaken(ctx context.Context) {
	defer n.untaken.Store(nil)
	n.Machine.WatchUntaken(ctx, n.agreedNow, func(u fsm.Untaken) { n.untaken.Store(&u) })
}

func (n *Node) lastUntaken() fsm.Untaken { return *cmp.Or(n.untaken.Load(), &fsm.Untaken{}) }

// untakenFaults returns one fault for all folders, so that clients cannot fill the list of conditions.
func untakenFaults(u fsm.Untaken) []conditions.Fault {
	if u.Count == 0 {
		return nil
	}
	cause := fmt.Sprintf("no server takes %d runs", u.Count)
	switch {
	case u.IsPartial:
		cause = fmt.Sprintf("no server takes %d or more runs", u.Count)
	case u.Count == 1:
		cause = "no server takes 1 run"
	}
	var parts []string
	others := u.Count
	for _, f := range u.Folders[:min(len(u.Folders), untakenFoldersNamed)] {
		if len(f.Name) > untakenFolderBytesMax {
			f.Name = f.Name[:untakenFolderBytesMax] + "..."
		}
		parts = append(parts, fmt.Sprintf("%d in %q", f.Count, f.Name))
		others -= f.Count
	}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("%d in other folders", others))
	}
	return []conditions.Fault{{IsOfCluster: true, Cause: cause, Names: strings.Join(parts, ", ")}}
}
