package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
)

// probeOwnAddress returns a fault if the advertised address of this node leads elsewhere. Behind NAT, a right address can
// do so too. The node therefore tries it only while a member fails to reach its peer port, or while it has neither a leader
// nor a report.
func (p *pathProbe) probeOwnAddress(ctx context.Context) []conditions.Fault {
	id, addr := p.addresses.nodeID, p.addresses.own
	complains := func(r memberReport) bool {
		return slices.ContainsFunc(r.Conditions, func(c conditions.Condition) bool {
			k := conditions.KindOf(c)
			return c.Subject == id && (k == conditions.PeerPortBlocked || k == conditions.MemberUnreachable)
		})
	}
	reports := p.reports.allRecent()
	if isAlone := p.group.Leader().ID == "" && len(reports) == 0; !isAlone && !slices.ContainsFunc(reports, complains) {
		return nil
	}
	c, err := p.peers.Dial(ctx, peer.KindAdmission, peer.Target{ID: id, Addr: addr})
	if err == nil {
		c.Close()
		return nil
	}
	if why := whyElsewhere(err, id); why != "" {
		return []conditions.Fault{{Cause: fmt.Sprintf("it cannot reach itself at %s, and %s", addr, why)}}
	}
	return nil
}

// whyElsewhere returns "" unless the error of a connection shows that its address is not that of this node. A firewall
// can also block an address of this machine.
func whyElsewhere(err error, id string) string {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
		return "DNS does not know this name"
	}
	if refused, ok := errors.AsType[*peer.HandshakeError](err); ok && refused.NodeID != "" && refused.NodeID != id {
		return fmt.Sprintf("the node %q responds there", refused.NodeID)
	}
	if operation, ok := errors.AsType[*net.OpError](err); ok && operation.Op == "dial" {
		if to, ok := operation.Addr.(*net.TCPAddr); ok && to != nil && !mayBeOfThisMachine(to.IP) {
			return "no interface of its machine has the address " + to.IP.String()
		}
	}
	return ""
}

func mayBeOfThisMachine(ip net.IP) bool {
	addrs, err := net.InterfaceAddrs()
	return err != nil || ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(addrs, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(ip)
	})
}
