package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"
)

// Ports below the range for outgoing connections. The kernel therefore never uses them between
// FreeAddr and the start of the node, or between two processes of a node.
const (
	portFirst = 20000
	portLast  = 32000
	portTries = 200
)

// used has the ports that FreeAddr has returned.
var used = struct {
	sync.Mutex
	ports map[int]bool
}{ports: map[int]bool{}}

// FreeAddr returns a loopback address with a port that is free for TCP and UDP. Each call returns
// another port.
func FreeAddr(t testing.TB) string {
	t.Helper()
	used.Lock()
	defer used.Unlock()
	for range portTries {
		port := portFirst + rand.IntN(portLast-portFirst)
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		if used.ports[port] || !isFree(addr) {
			continue
		}
		used.ports[port] = true
		return addr
	}
	t.Fatalf("found no free port between %d and %d in %d attempts", portFirst, portLast, portTries)
	return ""
}

func isFree(addr string) bool {
	// A process that another test starts now would keep the sockets open until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	p.Close()
	return true
}
