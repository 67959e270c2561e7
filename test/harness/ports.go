package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"
)

// The ports are above those of sdk/js/test, and below those of outgoing connections. The kernel never uses them between
// FreeAddr and the start of the node, or between two processes of a node.
const (
	portFirst = 20000
	portCount = 6300
	portTries = 200
)

// reservations has a UDP socket for each port that FreeAddr has returned, on that port plus portCount. The
// sockets stay open, so no other test process takes the port of a node that is not running.
var reservations struct {
	sync.Mutex
	sockets []net.PacketConn
}

// FreeAddr returns a loopback address with a port that is free for TCP and UDP. Each call returns
// another port, also in another process.
func FreeAddr(t testing.TB) string {
	t.Helper()
	reservations.Lock()
	defer reservations.Unlock()
	for range portTries {
		port := portFirst + rand.IntN(portCount)
		socket, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", port+portCount))
		if err != nil {
			continue
		}
		reservations.sockets = append(reservations.sockets, socket)
		if addr := fmt.Sprint("127.0.0.1:", port); isFree(addr) {
			return addr
		}
	}
	t.Fatalf("found no free port between %d and %d in %d attempts", portFirst, portFirst+portCount, portTries)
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
