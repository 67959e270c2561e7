package doctor

import (
	"fmt"
	"slices"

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
		return "runs, but is cut off", "check the certificates and the network (firewall, lost packets, MTU) between the peer " +
			"ports, and the CPU time of the node; add the node to --url to see its own view"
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
		return "is not at its address", "correct --url, or the address that the node advertises"
	case Silent:
		runs := slices.ContainsFunc(x.view().Members, func(o cluster.Member) bool { return o.NodeID == m.ID && o.Reachable })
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
		if i := slices.IndexFunc(view.Members, func(o cluster.Member) bool { return o.NodeID == m.ID }); i >= 0 {
			next := "check that the process of " + m.ID + " runs, and read its log"
			if seen := view.Members[i]; seen.UnreachableCause != "" {
				r.message += fmt.Sprintf("; %s cannot reach it at %s either: %s", view.NodeID, seen.PeerAddr, seen.UnreachableCause)
				next = seen.UnreachableFix
			}
			if fix == "" && view.Leader != "" { // a removal needs a leader
				r = r.withFix("%s; if the node is lost permanently, run `mainstem cluster remove %s`", next, m.ID)
			}
			if !view.Members[i].Voter {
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
