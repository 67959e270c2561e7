package bench

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// startNATS starts NATS with one stream of JetStream for the subjects orders.*.
func startNATS(t *testing.T) running {
	program := filepath.Join(harness.Root(t), "bin", "nats", "usr", "sbin", "nats-server")
	if _, err := os.Stat(program); err != nil {
		t.Skip("NATS is missing; run test/bench/setup.sh on Debian")
	}
	addr := harness.FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	p := startProgram(t, nats, program, "--addr", host, "--port", port, "--jetstream", "--store_dir", harness.Dir(t))
	harness.Eventually(t, startTimeout, "a stream of NATS", func() error {
		c, err := dialNATS(t, addr)
		if err != nil {
			return err
		}
		return c.request("$JS.API.STREAM.CREATE.orders", `{"name":"orders","subjects":["orders.*"],"storage":"file"}`)
	})
	return running{writes: []string{"nats://" + addr}, pids: []int{p.Pid()}, publisher: func() (publishFunc, error) {
		c, err := dialNATS(t, addr)
		return func(stream int, message string) error { return c.request(fmt.Sprint("orders.", stream), message) }, err
	}}
}

// natsConnection has one request at a time. It only prepares a load, and is not measured.
type natsConnection struct {
	*connection
	inbox string // the subject of the replies
}

func dialNATS(t *testing.T, addr string) (c natsConnection, err error) {
	c.inbox = "_INBOX." + rand.Text()
	if c.connection, err = dial(t, addr); err == nil {
		_, err = fmt.Fprintf(c, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\n", c.inbox)
	}
	return c, err
}

// request sends a message to JetStream, whose reply is one line of JSON.
func (c natsConnection) request(subject, body string) error {
	_, err := fmt.Fprintf(c, "PUB %s %s %d\r\n%s\r\n", subject, c.inbox, len(body), body)
	for err == nil {
		var line string
		switch line, err = c.replies.ReadString('\n'); {
		case strings.HasPrefix(line, "PING"):
			_, err = fmt.Fprint(c, "PONG\r\n")
		case strings.HasPrefix(line, "-ERR"), strings.HasPrefix(line, "{") && strings.Contains(line, `"error"`):
			return fmt.Errorf("%s: %s", subject, line)
		case strings.HasPrefix(line, "{"):
			return nil
		}
	}
	return err
}
