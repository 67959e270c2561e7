package conditions

import "time"

// The ways between members that still exchange their reports.
var (
	PeerPortBlocked = declare(Kind{Name: "peer_port_blocked", Check: "peer connections", Severity: Warning,
		Summary: "new connections to a running member fail",
		Risk:    "the node cannot replicate or forward to this member once the open connections have ended",
		Fix:     "check the advertised address of the member, the firewall and the certificates",
		Runbook: "Network", Ends: "with the next successful connection", After: 15 * time.Second})
	GossipBlocked = declare(Kind{Name: "gossip_blocked", Check: "gossip", Severity: Warning,
		Summary: "gossip with a running member fails",
		Risk:    "new nodes cannot join, and the members do not find a node whose address has changed",
		Fix:     "allow TCP and UDP to the gossip port of each node, and check the advertised addresses and that their names resolve",
		Runbook: "Network", Ends: "when the port responds over TCP and UDP", After: 15 * time.Second})
	PacketsLost = declare(Kind{Name: "packets_lost", Check: "gossip", Severity: Notice,
		Summary: "the network seems to lose packets",
		Risk:    "appends are slow or time out, and the cluster can elect new leaders",
		Fix:     "measure the loss between the two machines with ping or mtr, and check their interfaces for errors",
		Runbook: "Network", Ends: "when fewer than three of the last 16 probes had to be repeated"})
	LargePacketsLost = declare(Kind{Name: "large_packets_lost", Check: "peer connections", Severity: Warning,
		Summary: "the network drops large packets",
		Risk:    "appends time out, and members fall behind or seem unreachable",
		Fix:     "lower the MTU of the interfaces to that of the path, which `ping -M do -s 1472 HOST` tests for 1500, and allow ICMP",
		Runbook: "Network", Ends: "when a large message passes", After: 15 * time.Second})
	AddressWrong = declare(Kind{Name: "advertised_address_wrong", Check: "availability", Severity: Warning,
		Summary: "the advertised address seems to be wrong",
		Risk:    "other nodes and commands cannot connect to the node",
		Fix:     "set --advertise-host to an address of this machine, and restart the node; behind NAT, check the forwarding of the ports",
		Runbook: "Network", After: 10 * time.Second,
		Ends: "when the node reaches itself there, or when it has a leader and the members reach it"})
	VotersDisconnected = declare(Kind{Name: "voters_disconnected", Check: "peer connections", Severity: Warning,
		Summary: "two running voters cannot reach each other",
		Risk:    "they cannot vote for each other, so the cluster may be unable to replace its leader",
		Fix:     "check the network, the firewall and the certificates between their peer ports",
		Runbook: "Network", Ends: "when they exchange reports again, or one of them stops", After: 15 * time.Second})
	OldClusterRuns = declare(Kind{Name: "old_cluster_runs", Check: "leader", Severity: Critical,
		Summary: "a recovery has created a new cluster, but the old cluster of this node still has a leader",
		Risk:    "both clusters accept writes, so clients get different data from different nodes",
		Fix:     "stop one of the two clusters, and keep its data, because the other one lacks its writes since the recovery",
		Runbook: "Network", IsLoggedByPart: true,
		Ends: "two minutes after the last contact with the new cluster", Lasts: 2 * time.Minute})
)
