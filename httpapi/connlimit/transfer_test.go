package connlimit

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestAConnectionTransfersDataAndErrorsLikeTCP(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	l := New(tcp, Config{Max: 1, MetricsPrefix: "test", Metrics: prometheus.NewRegistry()})
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(err)
	defer client.Close()
	server, err := l.Accept()
	must(err)

	// The server returns more data than the buffers of the kernel hold, in small writes.
	sent := make([]byte, 16<<20)
	rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		client.Write(sent)
		client.(*net.TCPConn).CloseWrite()
	}()
	copied := make(chan error)
	go func() {
		_, err := io.CopyBuffer(struct{ io.Writer }{server}, struct{ io.Reader }{server}, make([]byte, 10_000))
		copied <- err
	}()
	received := make([]byte, len(sent))
	_, err = io.ReadFull(client, received)
	must(errors.Join(err, <-copied))
	if !bytes.Equal(received, sent) {
		t.Fatal("the data has changed")
	}

	// net/http examines the type and the operation of an error.
	wantError := func(operation string, call func([]byte) (int, error), cause error) {
		t.Helper()
		n, err := call(make([]byte, 1))
		if e, ok := errors.AsType[*net.OpError](err); n != 0 || !ok || e.Op != operation || !errors.Is(err, cause) {
			t.Errorf("%s: got %d and %v, want %v", operation, n, err, cause)
		}
	}
	must(server.SetDeadline(time.Unix(1, 0)))
	wantError("read", server.Read, os.ErrDeadlineExceeded)
	wantError("write", server.Write, os.ErrDeadlineExceeded)
	must(server.Close())
	wantError("read", server.Read, net.ErrClosed)
	wantError("write", server.Write, net.ErrClosed)
}
