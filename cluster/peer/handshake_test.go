package peer

import (
	"net"
	"strings"
	"testing"
)

func TestHandshakeRefusesOtherVersionWithAReason(t *testing.T) {
	client, server := net.Pipe()
	go client.Write([]byte(handshakeMagic + "\x02"))
	answer := make(chan welcome, 1)
	go func() {
		var w welcome
		readSized(client, &w)
		answer <- w
	}()
	if _, err := receive(server, "n1", nil, func(Hello) welcome { return welcome{From: "n1"} }); err == nil {
		t.Fatal("another version was accepted")
	}
	if w := <-answer; !strings.Contains(w.Refusal, "the caller version 2") {
		t.Fatalf("refused with %q, want the version of the caller in it", w.Refusal)
	}
}
