package doctor

import (
	"fmt"

	"mainstem/cluster"
	"mainstem/internal/conditions"
)

// Obstacle says why the status of a node could not be read.
type Obstacle int

// The values of Obstacle. Only for the first two can a start of the node be the remedy.
const (
	Silent       Obstacle = iota // There was no answer in time, or the cause is unknown.
	NotListening                 // The machine has refused the connection.
	Denied                       // a status such as 401 or 403
	Throttled                    // status 429
	Unavailable                  // status 503
	ServerError                  // another status from 500 on
	TLSFails
	Disconnected // The server has accepted the connection, and closed it without a response.
	OtherServer  // Another program or another node has responded.
	CutOff       // The node runs, but the command has no token for it, and no other member gets its status.
	RelayBusy    // The node runs, but the member that should get its status refuses the request for now.
)

// showsLife reports whether the node itself has probably answered.
func (o Obstacle) showsLife() bool {
	return o == Denied || o == Throttled || o == Unavailable || o == TLSFails || o == CutOff || o == RelayBusy
}

// explain returns what a member without a status does, and the remedy. The remedy is "" if the node may be stopped.
func (x Examination) explain(m Member) (does, fix string) {
	switch m.Obstacle {
	case Denied:
		return "denied access to its status", "do what the response says; set " + x.TokenVariable + " to the admin token; " +
			"if the nodes have admin ports (server.admin_address), use those for --url; " +
			"the command sends the token only to the nodes in --url"
	case CutOff:
		does, fix = x.explainCutOff(m.ID)
		return does, fix + "; add the node to --url to see its own view"
	case RelayBusy:
		return "runs, but was not examined", "run this command again later, or add the node to --url"
	case Throttled:
		return "limits the requests of this command", "run this command again later, or use the admin port (server.admin_address)"
	case Unavailable:
		return "is reachable, but refuses the request", "do what the response says, and run this command again; " +
			"if a proxy has responded, name the node itself with --url"
	case ServerError:
		return "responds with an error", "read the log of the node; if a proxy has responded, name the node itself with --url"
	case TLSFails:
		return "is reachable, but TLS fails", "use the scheme of the port (http or https) and a host name of the certificate in --url; " +
			"set SSL_CERT_FILE for a private authority; renew an expired certificate; with mtls, use the admin port: docs/guides/tls.md"
	case Disconnected:
		return "closes the connection", "check that --url has the port for clients or operators, and read the log of the node or its proxy"
	case OtherServer:
		return "is not at its address", "if another program has the port, the node cannot run until you stop that program; " +
			"otherwise correct --url, or the address that the node advertises; if a proxy has responded, name the node itself with --url"
	case Silent:
		seen, _ := x.seen(m.ID)
		if seen.MayRun && m.URL == "" {
			return "may run, but was not examined", seen.UnreachableFix + "; this is only the view of " + x.view().NodeID +
				", so add the other nodes to --url"
		}
		runs := seen.Reachable
		if runs && m.URL == "" { // A member has asked over the connection between the nodes.
			return "does not respond", "the node has just sent a report, so run this command again, and read its log"
		}
		if runs {
			return "does not respond", "the other members reach the node, so check the network and the firewall between " +
				"this machine and its port, or use --on-server"
		}
	case NotListening:
	}
	return "does not respond", ""
}

// seen returns what the best status has about a member.
func (x Examination) seen(id string) (cluster.Member, bool) {
	for _, m := range x.view().Members {
		if m.NodeID == id {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// explainCutOff explains a member that runs, and whose status no other member has got.
func (x Examination) explainCutOff(id string) (does, fix string) {
	view := x.view()
	for _, c := range x.conditions() {
		if c.Kind == conditions.PeerPortBlocked.Name && c.Node == view.NodeID && c.Subject == id {
			return "runs, but " + c.Node + " cannot connect to it", c.Remedy()
		}
	}
	seen, _ := x.seen(id)
	does = "runs, but is cut off"
	if view.Leader == "" { // The node that was asked may be the one that is cut off.
		does = "runs, but " + view.NodeID + " does not reach it"
	}
	switch {
	case seen.Reachable:
		return "runs and reaches " + view.NodeID + ", but its status did not arrive", "the link between the nodes may be slow or " +
			"full: check its bandwidth, latency and lost packets, and the CPU time of the node"
	case seen.MayRun:
		return does, seen.UnreachableFix
	}
	return does, "check the certificates and the network (firewall, bandwidth, latency, lost packets, MTU) between the peer ports, " +
		"and the CPU time of the node"
}

// causeOfSilence returns a condition that a member has reported to the others, and that keeps commands from reaching it.
func (x Examination) causeOfSilence(id string) (conditions.Condition, bool) {
	for _, c := range x.conditions() {
		if k := conditions.KindOf(c); c.Node == id && (k == conditions.AddressWrong || k == conditions.OpenFilesLow) {
			return c, true
		}
	}
	return conditions.Condition{}, false
}

func checkAvailability(x Examination) (results []result) {
	view := x.view()
	for _, m := range x.Members {
		if m.Responds() {
			continue
		}
		does, fix := x.explain(m)
		r := critical(m.Name(), "%s %s: %v", m.Name(), does, m.Err)
		if c, ok := x.causeOfSilence(m.ID); ok && !m.Obstacle.showsLife() {
			r.message = fmt.Sprintf("%s %s, and %s: %v", m.Name(), does, conditions.KindOf(c).Summary, m.Err)
			fix = c.Remedy()
		}
		r.fix = fix
		if m.Obstacle == Denied || m.Obstacle == Throttled || m.Obstacle == CutOff || m.Obstacle == RelayBusy {
			r.level = Warning
		}
		if seen, ok := x.seen(m.ID); ok {
			next := "check that the process of " + m.ID + " runs, and read its log"
			if seen.UnreachableCause != "" {
				r.message += fmt.Sprintf("; %s cannot reach it at %s either: %s", view.NodeID, seen.PeerAddr, seen.UnreachableCause)
				next = seen.UnreachableFix
			}
			if fix == "" && view.Leader != "" { // a removal needs a leader
				r = r.withFix("%s; if the node is lost permanently, run `mainstem cluster remove %s`", next, m.ID)
			}
			if fix == "" && view.Leader == "" && seen.UnreachableFix != "" {
				r.fix = next + "; this is only the view of " + view.NodeID + ", so add the other nodes to --url"
			}
			if !seen.Voter || m.Obstacle == OtherServer && seen.Reachable { // A proxy can hide the status of a node that works.
				r.level = Warning
			}
		}
		results = append(results, r)
	}
	if len(results) == 0 && len(x.admitted()) == 0 {
		return []result{noCluster()}
	}
	return results
}
