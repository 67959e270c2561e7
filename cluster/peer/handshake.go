package peer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// The dialler of each connection sends
//
//	handshakeMagic | u8 version | u16 length | Hello as JSON
//
// and the listener responds with u16 length | welcome as JSON. Nodes with a join token authenticate
// each other in between; see joinproof.go. After the handshake, checksums detect data
// that was damaged on the way. They do not stop an attacker; only TLS does.
const (
	handshakeMagic   = "mainstem\x02"
	handshakeVersion = 1

	tlsHandshake = 0x16 // the first byte of each TLS connection

	handshakeTimeout  = 3 * time.Second
	handshakeBytesMax = 4096
)

// Kind is the purpose of a connection.
type Kind string

const (
	KindRPC       Kind = "rpc"       // requests between members
	KindAdmission Kind = "admission" // requests from or to a node that is not a member yet
	KindRaw       Kind = "raw"       // members only; the Handler reads and writes the connection itself
)

// Hello describes the node that opens a connection.
type Hello struct {
	Kind      Kind   `json:"kind"`
	ClusterID string `json:"cluster,omitempty"` // "" if the node is not a member yet
	From      string `json:"from"`              // node ID
	To        string `json:"to,omitempty"`      // ID of the intended node; "" if unknown

	Nonce []byte `json:"nonce,omitempty"` // the listener has to prove that it has the join token
}

// welcome is the response to a Hello. A connection is refused if Refusal is not "".
type welcome struct {
	Refusal   string `json:"refusal,omitempty"`
	ClusterID string `json:"cluster,omitempty"`
	From      string `json:"from"`

	// A node with a join token first sends a welcome with these fields. It sends a second welcome after
	// the joinProof of the dialler.
	Nonce []byte `json:"nonce,omitempty"`
	Proof []byte `json:"proof,omitempty"`
}

// introduce performs the handshake of the dialler. With a HandshakeError, it also returns the welcome.
func introduce(c net.Conn, h Hello, keys JoinKeys) (w welcome, err error) {
	c.SetDeadline(time.Now().Add(handshakeTimeout))
	defer c.SetDeadline(time.Time{})
	secrets, clusterID := keys.current(), h.ClusterID
	if len(secrets) > 0 {
		h.Nonce, h.ClusterID = newNonce(), ""
	}
	b, err := json.Marshal(h)
	if err != nil {
		return w, fmt.Errorf("encode hello: %w", err)
	}
	out := append([]byte(handshakeMagic), handshakeVersion)
	out = binary.BigEndian.AppendUint16(out, uint16(len(b)))
	if _, err := c.Write(append(out, b...)); err != nil {
		return w, fmt.Errorf("send hello: %w", err)
	}
	if err := readSized(c, &w); err != nil {
		return w, fmt.Errorf("read welcome: %w", err)
	}
	if len(secrets) > 0 {
		if w, err = answerChallenge(c, h, w, secrets, clusterID); err != nil {
			return welcome{}, err
		}
	}
	if w.Refusal != "" {
		return w, &HandshakeError{NodeID: w.From, ClusterID: w.ClusterID, Reason: w.Refusal}
	}
	return w, nil
}

// receive performs the handshake of the listener, whose node ID is self. decide returns the response to
// a dialler. A response to a dialler that has not authenticated must not describe this node.
func receive(c net.Conn, self string, keys JoinKeys, decide func(Hello) welcome) (Hello, error) {
	c.SetDeadline(time.Now().Add(handshakeTimeout))
	defer c.SetDeadline(time.Time{})
	head := make([]byte, len(handshakeMagic)+1)
	if _, err := io.ReadFull(c, head); err != nil {
		return Hello{}, fmt.Errorf("read hello: %w", err)
	}
	if head[0] == tlsHandshake {
		return Hello{}, errors.New("the caller uses TLS, and this node does not, because it has no join token")
	}
	if string(head[:len(handshakeMagic)]) != handshakeMagic {
		return Hello{}, errors.New("the caller does not use the peer protocol of Mainstem")
	}
	if v := head[len(handshakeMagic)]; v != handshakeVersion {
		return Hello{}, refuse(c, fmt.Errorf("this node uses version %d of the peer protocol, the caller version %d; "+
			"upgrade the older node", handshakeVersion, v))
	}
	var h Hello
	if err := readSized(c, &h); err != nil {
		return Hello{}, fmt.Errorf("read hello: %w", err)
	}
	if err := challenge(c, &h, self, keys.current()); err != nil {
		return h, err
	}
	w := decide(h)
	if err := writeSized(c, w); err != nil {
		return h, fmt.Errorf("send welcome: %w", err)
	}
	if w.Refusal != "" {
		return h, errors.New(w.Refusal)
	}
	return h, nil
}

// writeSized writes v as JSON after its length.
func writeSized(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
	return err
}

// readSized reads what writeSized has written.
func readSized(r io.Reader, v any) error {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > handshakeBytesMax {
		return fmt.Errorf("a handshake message of %d bytes exceeds the limit of %d", n, handshakeBytesMax)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}
