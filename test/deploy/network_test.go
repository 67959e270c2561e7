package deploy

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"strings"
	"sync"
	"time"

	"mainstem/test/harness"

	"github.com/miekg/dns"
)

const (
	bridge  = "pods0"
	gateway = "10.77.0.1"
	domain  = ".svc.cluster.local."
)

// network connects the pods with a bridge. It replaces the DNS server and kube-proxy: it reads the
// addresses of each Service from the EndpointSlices.
type network struct {
	c *controlPlane

	mu         sync.Mutex // guards all fields below
	lastNumber int
	addresses  map[string][]string // by host name
}

func newNetwork(c *controlPlane) *network {
	c.t.Helper()
	n := &network{c: c, lastNumber: 1}
	for _, args := range [][]string{
		{"link", "add", bridge, "type", "bridge"}, {"addr", "add", gateway + "/16", "dev", bridge},
		{"link", "set", bridge, "up"},
	} {
		if err := ip(args...); err != nil {
			harness.Skip(c.t, "%v", err)
		}
	}
	stop := make(chan struct{})
	var wait sync.WaitGroup
	wait.Go(func() {
		for {
			n.updateEndpoints()
			select {
			case <-time.After(pollInterval):
			case <-stop:
				return
			}
		}
	})
	server := &dns.Server{Addr: gateway + ":53", Net: "udp", Handler: dns.HandlerFunc(n.serveDNS)}
	wait.Go(func() { _ = server.ListenAndServe() })
	c.t.Cleanup(func() {
		close(stop)
		_ = server.Shutdown()
		wait.Wait()
		_ = ip("link", "del", bridge)
	})
	return n
}

// updateEndpoints reads the addresses of all host names from the EndpointSlices.
func (n *network) updateEndpoints() {
	var slices endpointSlices
	if n.c.get("/apis/discovery.k8s.io/v1/namespaces/"+namespace+"/endpointslices", &slices) != nil {
		return
	}
	found := map[string][]string{}
	for _, slice := range slices.Items {
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + namespace + domain
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready != nil && !*e.Conditions.Ready {
				continue
			}
			found[service] = append(found[service], e.Addresses...)
			if e.Hostname != "" {
				found[e.Hostname+"."+service] = e.Addresses
			}
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses = found
}

// lookup returns the addresses of a host name.
func (n *network) lookup(name string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addresses[strings.ToLower(name)]
}

func (n *network) serveDNS(w dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg)
	m.SetReply(q)
	addresses := n.lookup(q.Question[0].Name)
	if len(addresses) == 0 {
		m.Rcode = dns.RcodeNameError
	}
	for _, i := range rand.Perm(len(addresses)) {
		if q.Question[0].Qtype == dns.TypeA {
			m.Answer = append(m.Answer, &dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA,
				Class: dns.ClassINET, Ttl: 1}, A: net.ParseIP(addresses[i])})
		}
	}
	_ = w.WriteMsg(m)
}

// sandbox is a network namespace with a new address. It exists as long as its process, which only
// sleeps.
type sandbox struct {
	address string
	holder  *exec.Cmd
}

func (n *network) newSandbox() (*sandbox, error) {
	n.mu.Lock()
	n.lastNumber++
	number := n.lastNumber
	n.mu.Unlock()
	s := &sandbox{address: fmt.Sprintf("10.77.%d.%d", number/250, number%250+2), holder: exec.Command("sleep", "infinity")}
	s.holder.SysProcAttr = ownNetwork()
	if err := s.holder.Start(); err != nil {
		return nil, err
	}
	link, pid := fmt.Sprintf("pod%d", number), fmt.Sprint(s.pid())
	inside := func(args ...string) error {
		_, err := run("", "nsenter", append([]string{"-t", pid, "-n", "ip"}, args...)...)
		return err
	}
	for _, do := range []func() error{
		func() error { return ip("link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", pid) },
		func() error { return ip("link", "set", link, "master", bridge, "up") },
		func() error { return inside("addr", "add", s.address+"/16", "dev", "eth0") },
		func() error { return inside("link", "set", "lo", "up") },
		func() error { return inside("link", "set", "eth0", "up") },
	} {
		if err := do(); err != nil {
			s.close()
			return nil, err
		}
	}
	return s, nil
}

func (s *sandbox) pid() int { return s.holder.Process.Pid }

func (s *sandbox) close() {
	_ = s.holder.Process.Kill()
	_ = s.holder.Wait()
}
