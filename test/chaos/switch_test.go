//go:build linux

package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/test/harness"
)

// packetBytesMax is larger than the MTU of the devices, which is 1500.
const packetBytesMax = 2048

// conditions are the faults of a network. Each packet has its own random delay, so packets can
// overtake each other.
type conditions struct {
	delayMin, delayMax time.Duration
	lost, duplicated   float64       // share of all packets
	node               *harness.Node // The faults affect only packets to and from this node; nil for all nodes.
}

// packetSwitch forwards packets between namespaces. Each namespace has a TUN device, from which the
// test process reads.
type packetSwitch struct {
	net   *network
	ports map[netip.Addr]*os.File // TUN devices

	readers sync.WaitGroup
	delayed sync.WaitGroup // packets

	mu     sync.Mutex // guards the fields below
	now    conditions
	closed bool
	counts map[string]int
}

// needSwitch skips the test if this machine does not support packetSwitch.
func needSwitch(t *testing.T) {
	t.Helper()
	needNamespaces(t)
	f, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		harness.Skip(t, "this machine has no TUN devices: %v", err)
	}
	f.Close()
}

// newSwitch connects the nodes of a cluster with a switch. Call it before the nodes start.
func newSwitch(t *testing.T, cluster *harness.Cluster) *packetSwitch {
	t.Helper()
	w := &packetSwitch{net: newNamespaces(t, cluster), ports: map[netip.Addr]*os.File{}, counts: map[string]int{}}
	all := []*namespace{w.net.hub}
	for _, n := range cluster.Nodes {
		all = append(all, w.net.ends[n])
	}
	for _, ns := range all {
		port, err := w.net.openTUN(ns)
		w.net.must(err)
		w.ports[netip.MustParseAddr(ns.addr)] = port
		w.net.must(ns.run("ip", "addr", "add", ns.addr+"/24", "dev", "eth0"))
		w.net.must(ns.run("ip", "link", "set", "eth0", "up"))
	}
	for _, port := range w.ports {
		w.readers.Go(func() { w.read(port) })
	}
	t.Cleanup(w.close)
	return w
}

// openTUN creates the device eth0 in a namespace. The returned file receives and sends its packets.
func (n *network) openTUN(ns *namespace) (port *os.File, err error) {
	entered := n.runIn(ns, func() {
		var fd int
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
			return
		}
		var request *unix.Ifreq
		if request, err = unix.NewIfreq("eth0"); err == nil {
			request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
			err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
		}
		if err != nil {
			err = errors.Join(err, unix.Close(fd))
			return
		}
		port = os.NewFile(uintptr(fd), "/dev/net/tun")
	})
	if err := errors.Join(entered, err); err != nil {
		return nil, fmt.Errorf("create TUN device for %s: %w", ns.addr, err)
	}
	return port, nil
}

func (w *packetSwitch) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.delayed.Wait()
	for _, port := range w.ports {
		port.Close() // ends the goroutine that reads from it
	}
	w.readers.Wait()
}

// set changes the conditions.
func (w *packetSwitch) set(now conditions) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = now
}

// read forwards the packets from a device until it is closed.
func (w *packetSwitch) read(port *os.File) {
	for {
		packet := make([]byte, packetBytesMax)
		n, err := port.Read(packet)
		if err != nil {
			return
		}
		w.forward(packet[:n])
	}
}

// forward forwards IPv4 packets under the current conditions. It drops all other packets.
func (w *packetSwitch) forward(packet []byte) {
	const addresses, version4 = 12, 4
	if len(packet) < addresses+8 || packet[0]>>4 != version4 {
		return
	}
	from, _ := netip.AddrFromSlice(packet[addresses : addresses+4])
	to, _ := netip.AddrFromSlice(packet[addresses+4 : addresses+8])
	port := w.ports[to]
	if port == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now
	if now.node != nil {
		if addr := w.net.ends[now.node].addr; from.String() != addr && to.String() != addr {
			now = conditions{}
		}
	}
	copies := 1
	switch r := rand.Float64(); {
	case w.closed, r < now.lost:
		copies = 0
		w.counts["packets lost"]++
	case r < now.lost+now.duplicated:
		copies = 2
		w.counts["packets duplicated"]++
	}
	for range copies {
		if now.delayMax == 0 {
			_, _ = port.Write(packet) // A full queue drops packets, as in a real network.
			continue
		}
		w.counts["packets delayed"]++
		w.delayed.Add(1)
		time.AfterFunc(now.delayMin+rand.N(now.delayMax-now.delayMin+1), func() {
			defer w.delayed.Done()
			_, _ = port.Write(packet)
		})
	}
}
