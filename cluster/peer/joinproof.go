package peer

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
)

// With a join token, the handshake has two more messages. Both nodes prove that they know a key that
// is derived from the token, and the dialler reveals its cluster only to a node that has proved it:
//
//	dialler                                        listener
//	hello{from, to, kind, nonce}          ──▶
//	                                      ◀──      welcome{from, nonce, proof}
//	proof{cluster, proof}                 ──▶
//	                                      ◀──      welcome{from, cluster, refusal}
//
// A proof is an HMAC over the hello, the node ID and the nonce of the listener, and the cluster of
// the dialler. Each node adds a random nonce, so a recorded proof is invalid on another connection.
// With TLS, the HMAC also includes the TLS connection; see SecureConn. The role of the prover is
// part of the HMAC, so a node's own proof is invalid when it is sent back to the node.
//
// Only through TLS do the proofs also authenticate the data after the handshake; see the package comment.
const nonceBytes = 32

var (
	// ErrOtherJoinToken means that two nodes cannot authenticate each other.
	ErrOtherJoinToken = errors.New("the two nodes have no join token in common; " +
		"give all nodes the same cluster.join_token_file")

	errNoJoinToken = errors.New("this node accepts only nodes that have its join token; " +
		"set cluster.join_token_file on the caller")
	errNoJoinTokenHere = errors.New("this node has no join token, and the caller has one; " +
		"set cluster.join_token_file on this node")
)

// IsTokenRefusal reports whether one of two nodes refused the other because of its join token.
func IsTokenRefusal(err error) bool {
	var refused *HandshakeError
	return slices.ContainsFunc([]error{ErrOtherJoinToken, errNoJoinToken, errNoJoinTokenHere}, func(reason error) bool {
		return errors.Is(err, reason) || errors.As(err, &refused) && refused.Reason == reason.Error()
	})
}

// JoinKeys returns the keys with which nodes authenticate each other. The first is used and all are
// accepted. Without keys, nodes accept each other without a proof.
type JoinKeys func() [][]byte

// current returns the keys. k may be nil.
func (k JoinKeys) current() [][]byte {
	if k == nil {
		return nil
	}
	return k()
}

// joinProof is the dialler's answer to a welcome with a nonce.
type joinProof struct {
	ClusterID string `json:"cluster,omitempty"`
	Proof     []byte `json:"proof"`
}

// role is the side of the connection that makes a proof.
type role string

const (
	roleDialler  role = "dialler"
	roleListener role = "listener"
)

// transcript holds what a proof covers.
type transcript struct {
	hello    Hello
	listener string // node ID
	nonce    []byte // of the listener
	binding  []byte // identifies the TLS connection; nil without TLS
}

// proof returns the HMAC of one role. cluster is the ID of the dialler's cluster. The listener
// makes its proof before it has received the ID, and passes "".
func (t transcript) proof(key []byte, by role, cluster string) []byte {
	mac := hmac.New(sha256.New, key)
	for _, part := range [][]byte{
		[]byte(by), []byte(t.hello.Kind), []byte(t.hello.From), []byte(t.hello.To), t.hello.Nonce,
		[]byte(t.listener), t.nonce, t.binding, []byte(cluster),
	} {
		mac.Write(binary.BigEndian.AppendUint32(nil, uint32(len(part))))
		mac.Write(part)
	}
	return mac.Sum(nil)
}

// verify reports whether one of the keys made the proof.
func (t transcript) verify(keys [][]byte, proof []byte, by role, cluster string) bool {
	return slices.ContainsFunc(keys, func(key []byte) bool { return hmac.Equal(proof, t.proof(key, by, cluster)) })
}

func newNonce() []byte {
	nonce := make([]byte, nonceBytes)
	rand.Read(nonce) // never returns an error
	return nonce
}

func bindingOf(c net.Conn) ([]byte, error) {
	if b, ok := c.(SecureConn); ok {
		return b.ChannelBinding()
	}
	return nil, nil
}

// answerChallenge checks the listener's proof, sends the dialler's and returns the final welcome.
func answerChallenge(c net.Conn, h Hello, w welcome, keys [][]byte, clusterID string) (welcome, error) {
	binding, err := bindingOf(c)
	if err != nil {
		return welcome{}, err
	}
	t := transcript{hello: h, listener: w.From, nonce: w.Nonce, binding: binding}
	switch {
	case w.Refusal != "": // before either node has authenticated
		return welcome{}, &HandshakeError{Reason: w.Refusal}
	case !t.verify(keys, w.Proof, roleListener, ""):
		// The listener receives an invalid proof, so that it can log why the connection ends.
		return welcome{}, errors.Join(ErrOtherJoinToken, writeSized(c, joinProof{}))
	case w.From == h.From:
		return welcome{}, fmt.Errorf("the other node is called %q as well; give each node its own node ID", h.From)
	}
	if err := writeSized(c, joinProof{ClusterID: clusterID, Proof: t.proof(keys[0], roleDialler, clusterID)}); err != nil {
		return welcome{}, fmt.Errorf("send proof: %w", err)
	}
	var final welcome
	if err := readSized(c, &final); err != nil {
		return welcome{}, fmt.Errorf("read welcome: %w", err)
	}
	return final, nil
}

// refuse sends a dialler the reason and nothing else about this node. It returns the reason.
func refuse(c net.Conn, reason error) error {
	return errors.Join(reason, writeSized(c, welcome{Refusal: reason.Error()}))
}

// challenge proves to a dialler that this node has the join token, and checks that the dialler has it
// too. It adds the dialler's cluster to h.
func challenge(c net.Conn, h *Hello, self string, keys [][]byte) error {
	switch {
	case len(keys) == 0 && len(h.Nonce) == 0:
		return nil
	case len(keys) == 0:
		return refuse(c, errNoJoinTokenHere)
	case len(h.Nonce) != nonceBytes:
		return refuse(c, errNoJoinToken)
	}
	binding, err := bindingOf(c)
	if err != nil {
		return err
	}
	t := transcript{hello: *h, listener: self, nonce: newNonce(), binding: binding}
	if err := writeSized(c, welcome{From: self, Nonce: t.nonce, Proof: t.proof(keys[0], roleListener, "")}); err != nil {
		return fmt.Errorf("send challenge: %w", err)
	}
	var p joinProof
	if err := readSized(c, &p); err != nil {
		return fmt.Errorf("read proof: %w", err)
	}
	if !t.verify(keys, p.Proof, roleDialler, p.ClusterID) {
		return refuse(c, ErrOtherJoinToken)
	}
	h.ClusterID = p.ClusterID
	return nil
}
