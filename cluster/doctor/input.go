package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// input is what a check needs from the members.
type input int

const (
	noInput       input = iota // The check also examines members that do not respond.
	anyStatus                  // the status of one member
	everyStatus                // the status of every member
	everyAdmitted              // the same, and every node has joined a cluster
	everyReport                // a recent report of every member in the status of one member
	everySettings              // the settings of every member
)

const seeMembership = `see the check "membership"`

// errNoResponse is the reason for missing input if the caller gives none.
var errNoResponse = errors.New("there was no response")

// missing returns a result for each member without the input. If no member has it, missing returns
// a single result without a node.
func (x Examination) missing(needs input) []result {
	if needs == noInput {
		return nil
	}
	if len(x.Members) == 0 {
		return []result{{level: Unknown, message: "no node was examined", fix: "name a node with --url"}}
	}
	needsCluster := needs == everyAdmitted || needs == everyReport
	if needsCluster && len(x.responding()) > 0 && len(x.admitted()) == 0 {
		return []result{noCluster()}
	}
	usesOneView := needs == anyStatus || needs == everyReport
	if usesOneView && len(x.clusters()) > 1 {
		return []result{{level: Unknown, message: "the nodes belong to different clusters",
			fix: "name the nodes of one cluster with --url"}}
	}
	var results []result
	var reasons []string
	for _, m := range x.Members {
		if r := x.missingFrom(m, needs); r.message != "" {
			results = append(results, r)
			reasons = append(reasons, r.message)
		}
	}
	switch {
	case len(results) == len(x.Members):
		return []result{{level: Unknown, message: strings.Join(reasons, "; "), fix: results[0].fix}}
	case needs == anyStatus:
		return nil
	case needs == everyReport:
		return x.missingReports()
	}
	return results
}

// missingReports returns a result for each member whose values in the status are outdated.
func (x Examination) missingReports() (results []result) {
	for _, m := range x.view().Members {
		if m.Reachable {
			continue
		}
		r := result{level: Unknown, node: m.NodeID, message: m.NodeID + " sends no reports to the other members",
			fix: "check its connections to them"}
		for _, asked := range x.Members {
			if asked.ID == m.NodeID && !asked.isAdmitted() {
				r = x.missingFrom(asked, everyAdmitted)
			}
		}
		results = append(results, r)
	}
	return results
}

// noCluster is the result of a check that needs a cluster if there is none.
func noCluster() result {
	return result{level: Unknown, message: "no node that responds is a member of a cluster", fix: seeMembership}
}

// missingFrom says why a member has no input. The message is empty if it has the input.
func (x Examination) missingFrom(m Member, needs input) result {
	r := result{level: Unknown, node: m.Name()}.
		withFix("run this command as the user that runs the node, or set %s to the admin token; "+
			"only the nodes in --url receive it: docs/security.md",
			x.TokenVariable)
	switch {
	case !m.Responds():
		does, fix := x.explain(m)
		r.message = m.Name() + " " + does
		if m.Obstacle != Denied {
			r.fix = cmp.Or(fix, "start the node, or correct --url; use https:// if the node uses TLS")
		}
	case needs == everyAdmitted && !m.isAdmitted():
		r.message, r.fix = m.ID+" is not a member of a cluster", seeMembership
	case needs == everySettings && m.Settings == nil:
		r.message = fmt.Sprintf("the settings of %s could not be read: %v", m.ID, cmp.Or(m.SettingsErr, errNoResponse))
	}
	return r
}
