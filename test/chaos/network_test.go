//go:build linux

package chaos

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/test/harness"
)

const dialTimeout = 2 * time.Second

// network has a network namespace for each node and one for the clients. A bridge in the namespace
// of the clients connects them. The kernel removes a namespace with its links, addresses and rules
// when its process ends, so tests do not change the network of the machine.
type network struct {
	t    *testing.T
	hub  *namespace                   // of the clients
	home int                          // file descriptor of the namespace of the test process
	ends map[*harness.Node]*namespace // of the nodes
}

// namespace is a network namespace with an IP address.
type namespace struct {
	addr   string
	holder *exec.Cmd // the process that keeps the namespace
}

// needNamespaces skips the test if this machine does not support network namespaces.
func needNamespaces(t *testing.T) {
	t.Helper()
	harness.NeedRoot(t)
	for _, program := range []string{"ip", "nft", "nsenter"} {
		harness.Need(t, program)
	}
	if err := tryNamespace(); err != nil {
		harness.Skip(t, "this machine does not support network namespaces: %v", err)
	}
}

func tryNamespace() error {
	n, err := newNamespace("")
	if err != nil {
		return err
	}
	defer n.end()
	if err := n.run("nft", "list", "tables"); err != nil {
		return err
	}
	return n.run("ip", "link", "add", "br0", "type", "bridge")
}

// newNetwork connects the nodes of a cluster with a bridge. Call it before the nodes start.
func newNetwork(t *testing.T, cluster *harness.Cluster) *network {
	t.Helper()
	net := newNamespaces(t, cluster)
	net.must(net.hub.run("ip", "link", "add", "br0", "type", "bridge"))
	net.must(net.hub.run("ip", "addr", "add", net.hub.addr+"/24", "dev", "br0"))
	net.must(net.hub.run("ip", "link", "set", "br0", "up"))
	for i, n := range cluster.Nodes {
		net.connect(net.ends[n], i+1)
	}
	return net
}

// newNamespaces creates the namespaces and sets the addresses of the nodes. The namespaces are not
// connected yet.
func newNamespaces(t *testing.T, cluster *harness.Cluster) *network {
	t.Helper()
	home, err := unix.Open("/proc/self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	net := &network{t: t, home: home, ends: map[*harness.Node]*namespace{}}
	t.Cleanup(net.close)
	net.hub = net.add("10.77.0.254")
	var join []string
	for i, n := range cluster.Nodes {
		ns := net.add(fmt.Sprintf("10.77.0.%d", i+1))
		net.ends[n] = ns
		n.Addr, n.PeerAddr, n.GossipAddr = ns.addr+":4437", ns.addr+":4438", ns.addr+":4439"
		n.Wrap = []string{"nsenter", "--net=/proc/" + ns.pid() + "/ns/net", "--"}
		n.Dial = net.dial
		join = append(join, n.GossipAddr)
	}
	for _, n := range cluster.Nodes {
		n.Join = join
	}
	return net
}

func newNamespace(addr string) (*namespace, error) {
	holder, err := startHolder(syscall.CLONE_NEWNET)
	if err != nil {
		return nil, fmt.Errorf("create network namespace: %w", err)
	}
	return &namespace{addr: addr, holder: holder}, nil
}

// startHolder starts a process that keeps a new namespace of the given kind alive until endHolder.
func startHolder(kind uintptr) (*exec.Cmd, error) {
	cmd := exec.Command("sleep", "infinity")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: kind, Pdeathsig: syscall.SIGKILL}
	return cmd, cmd.Start()
}

func endHolder(holder *exec.Cmd) {
	_ = holder.Process.Kill()
	_ = holder.Wait() // always returns an error, because the process was killed
}

func (net *network) add(addr string) *namespace {
	net.t.Helper()
	n, err := newNamespace(addr)
	net.must(err)
	net.t.Cleanup(n.end)
	net.must(n.run("ip", "link", "set", "lo", "up"))
	return n
}

// connect connects the namespace of a node to the bridge.
func (net *network) connect(ns *namespace, number int) {
	net.t.Helper()
	port := fmt.Sprintf("port%d", number)
	net.must(net.hub.run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns.pid()))
	net.must(net.hub.run("ip", "link", "set", port, "master", "br0", "up"))
	net.must(ns.run("ip", "addr", "add", ns.addr+"/24", "dev", "eth0"))
	net.must(ns.run("ip", "link", "set", "eth0", "up"))
}

// dial connects from the namespace of the clients. A socket belongs to the namespace in which its
// thread creates it.
func (n *network) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var conn net.Conn
	var failed error
	if err := n.runIn(n.hub, func() {
		conn, failed = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network,
			addr)
	}); err != nil {
		return nil, err
	}
	return conn, failed
}

// runIn calls f on a thread in a namespace.
func (n *network) runIn(ns *namespace, f func()) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	target, err := unix.Open("/proc/"+ns.pid()+"/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("enter the namespace of %s: %w", ns.addr, err)
	}
	defer unix.Close(target)
	if err := unix.Setns(target, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the namespace of %s: %w", ns.addr, err)
	}
	f()
	// The thread must return to its namespace. It cannot be discarded, because it can be the parent
	// of a process that ends with its parent thread.
	if err := unix.Setns(n.home, unix.CLONE_NEWNET); err != nil {
		panic(fmt.Sprintf("leave the namespace of %s: %v", ns.addr, err))
	}
	return nil
}

func (ns *namespace) pid() string { return fmt.Sprint(ns.holder.Process.Pid) }

// run runs a program in the namespace.
func (ns *namespace) run(program string, args ...string) error {
	return ns.feed("", program, args...)
}

func (ns *namespace) feed(input, program string, args ...string) error {
	cmd := exec.Command("nsenter", append([]string{"--net=/proc/" + ns.pid() + "/ns/net", "--", program}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

func (ns *namespace) end() { endHolder(ns.holder) }

func (n *network) close() { unix.Close(n.home) }

func (n *network) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// blocked is a list of links that carry no packets from the first node to the second one.
type blocked [][2]*harness.Node

// both blocks a link in both directions.
func both(a, b *harness.Node) blocked { return blocked{{a, b}, {b, a}} }

// block blocks exactly these links. The receiver drops the packets, so the sender gets no error.
func (n *network) block(links blocked) {
	n.t.Helper()
	for node, ns := range n.ends {
		rules := "table inet chaos\ndelete table inet chaos\ntable inet chaos {\n chain in {\n  type filter hook input priority 0;\n"
		for _, link := range links {
			if link[1] == node {
				rules += "  ip saddr " + n.ends[link[0]].addr + " drop\n"
			}
		}
		n.must(ns.feed(rules+" }\n}\n", "nft", "-f", "-"))
	}
}

// heal removes all blocks.
func (n *network) heal() {
	n.t.Helper()
	n.block(nil)
}
