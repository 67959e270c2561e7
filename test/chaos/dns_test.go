//go:build linux

package chaos

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// noResponse is the response code of a name server that is down.
const noResponse = -1

// TestFailoverNeedsNoDNS kills the leader during a DNS outage. The nodes know each other only by name. Both survivors
// must accept writes, so one of them has to open a connection for forwarding.
func TestFailoverNeedsNoDNS(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	needNamespaces(t)
	harness.Need(t, "unshare")
	cluster := newCluster(t)
	names := serveNames(newNetwork(t, cluster))
	cluster.Start()
	cluster.WaitReady()
	s := newSuite(t, p, cluster)
	outages := []int64{noResponse, dns.RcodeServerFailure, dns.RcodeNameError}
	for round, code := range outages[:p.pick(1, len(outages))] {
		s.round(round, func(c *clients) {
			leader, survivors := cluster.Leader(), cluster.Followers()
			s.fault("loss of the leader without DNS")
			defer s.away(leader)()
			names.code.Store(code)
			leader.Kill()
			for _, n := range survivors {
				harness.Eventually(t, recoverWithin, "a write through "+n.ID, func() error {
					a, err := n.Client().Create(fmt.Sprint("dns-", round, n.ID), nil, "x")
					if err == nil && a.Status >= http.StatusMultipleChoices {
						return fmt.Errorf("status %d", a.Status)
					}
					return err
				})
			}
			c.waitAcks(acksBetween)
			names.code.Store(dns.RcodeSuccess)
			leader.Start()
			leader.WaitReady()
		})
	}
}

// nameServer resolves the names of the nodes.
type nameServer struct {
	ips  map[string]net.IP
	code atomic.Int64 // of each response
}

// serveNames starts a name server in the namespace of the clients, and gives each node a name. Call it before the nodes start.
func serveNames(w *network) *nameServer {
	w.t.Helper()
	conf := filepath.Join(w.t.TempDir(), "resolv.conf")
	w.must(os.WriteFile(conf, []byte("nameserver "+w.hub.addr+"\n"), 0o600))
	s := &nameServer{ips: map[string]net.IP{}}
	var join []string
	for n, ns := range w.ends {
		s.ips[n.ID+".test."] = net.ParseIP(ns.addr)
		join = append(join, n.ID+".test:4439")
	}
	for n := range w.ends {
		n.Join, n.Args = join, append([]string{"--advertise-host", n.ID + ".test"}, n.Args...)
		n.Wrap = append(n.Wrap, "unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, conf)
	}
	var conn net.PacketConn
	var err error
	w.must(w.runIn(w.hub, func() { conn, err = net.ListenPacket("udp", w.hub.addr+":53") }))
	w.must(err)
	w.t.Cleanup(func() { conn.Close() })
	go func() { _ = dns.ActivateAndServe(nil, conn, s) }() // It fails when conn is closed.
	return s
}

// ServeDNS implements dns.Handler.
func (s *nameServer) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	code, q := int(s.code.Load()), query.Question[0]
	if code == noResponse {
		return
	}
	reply := new(dns.Msg).SetRcode(query, code)
	reply.Authoritative = true
	if ip := s.ips[q.Name]; ip != nil && code == dns.RcodeSuccess && q.Qtype == dns.TypeA {
		reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: ip}}
	}
	_ = w.WriteMsg(reply) // The node repeats its query.
}
