package objectstore

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"mainstem/internal/unsent"
)

func TestTheKernelKeepsLittleOfAnUpload(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer listener.Close()
	transport, err := newTransport()
	must(err)
	conn, err := transport.DialContext(t.Context(), "tcp", listener.Addr().String())
	must(err)
	defer conn.Close()
	socket, err := conn.(*net.TCPConn).SyscallConn()
	must(err)
	var got int
	must(socket.Control(func(fd uintptr) { got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) }))
	if err != nil || got != unsent.BytesMax {
		t.Fatalf("got %d, %v, want %d", got, err, unsent.BytesMax)
	}
}
