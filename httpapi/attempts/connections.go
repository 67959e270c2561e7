package attempts

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"mainstem/cluster/peer/peertls"
	"mainstem/httpapi/adminapi/wire"
)

// InputBytesMax is the part of the first input of a connection that Observer.Input examines.
const InputBytesMax = 8 << 10

// Port is a port of a node with the protocol that it expects.
type Port int

// The values of Port.
const (
	PlainPort Port = iota // for clients
	TLSPort               // for clients
	AdminPort
	PeerPort
)

var portNames = [...]string{PlainPort: "at the client port", TLSPort: "at the client port", AdminPort: "at the admin port",
	PeerPort: "at the peer port"}

// tlsHandshake is the first byte of a TLS connection, and peerHandshake that of another node without TLS.
const tlsHandshake, peerHandshake = 0x16, 'm'

const (
	// helloBytesMin is less than the first message of each TLS library.
	helloBytesMin = 100
	// methodOfHTTP2 begins a connection with HTTP/2 and without TLS.
	methodOfHTTP2 = "PRI"
)

// Expects reports whether the result of the first read of a connection can belong to the protocol of the port. A node at the
// peer port can use TLS, but so can a client.
func (p Port) Expects(input []byte) bool {
	switch p {
	case TLSPort:
		return input[0] == tlsHandshake
	case PeerPort:
		return input[0] == peerHandshake
	}
	line, _, isComplete := bytes.Cut(input, []byte("\n"))
	return 'A' <= input[0] && input[0] <= 'Z' && (!isComplete || bytes.Contains(line, []byte(" HTTP/")))
}

// Input counts a connection whose first input the port does not expect.
func (o *Observer) Input(p Port, remote string, input []byte) {
	if o == nil {
		return
	}
	why := reason{cause: "this port is only for other nodes", fix: useClientPort}
	switch p {
	case TLSPort:
		why = reason{cause: "they use plain HTTP, but the port expects TLS", fix: "use https:// in the URL of the clients or of their proxy"}
	case PlainPort, AdminPort:
		why = reason{cause: "they use TLS, but the port expects plain HTTP",
			fix: "use http:// in the URL of the clients or of their proxy, or set transport.mode for the client port"}
	}
	switch r := parseHead(input); {
	case bytes.HasPrefix(input, []byte("PROXY TCP")), bytes.HasPrefix(input, []byte("\r\n\r\n\x00\r\nQUIT\n")):
		o.failConnection(p, remote, reason{cause: "they begin with the PROXY protocol, which a node does not support",
			fix: "turn the PROXY protocol off in the load balancer"})
	case input[0] == tlsHandshake && len(input) >= helloBytesMin:
		if !bytes.Contains(input, []byte(peertls.Protocol)) {
			o.failConnection(p, remote, why)
		}
	case r == nil, p == PlainPort, p == AdminPort:
		o.Monitor.CountNoise(addressOf(remote))
	case r.Method == methodOfHTTP2, r.URL.Path == wire.ReadyPath: // A load balancer whose check fails sends nothing else.
		o.failConnection(p, remote, why)
	case !isOfOperator(r.URL.Path):
		r.RemoteAddr = remote
		o.misdirected(r, portNames[p], why)
	}
}

// HeaderTooLarge counts a request that net/http has refused with the status 431.
func (o *Observer) HeaderTooLarge(p Port, remote string) {
	if o != nil {
		o.failConnection(p, remote, reason{cause: "the headers are too large for limits.max_header_bytes (431)",
			fix: "raise limits.max_header_bytes, or send fewer cookies or a shorter token"})
	}
}

// ClosedUnused counts a TLS connection that has been closed without a request.
func (o *Observer) ClosedUnused(c *tls.Conn) {
	if o == nil {
		return
	}
	remote := c.RemoteAddr().String()
	err := c.Handshake() // It returns the result of the first call.
	if why, ok := handshakeReason(err, c.ConnectionState()); ok {
		o.failConnection(TLSPort, remote, why)
	}
}

func (o *Observer) failConnection(p Port, remote string, why reason) {
	f := o.ofAddress(remote, why)
	f.Who, f.IsOfConnection = f.Who+" "+portNames[p], true
	o.Monitor.CountFailure(f)
}

// handshakeReason returns false for a connection that a check of the port can have opened. crypto/tls has no values for most
// of these errors.
func handshakeReason(err error, state tls.ConnectionState) (reason, bool) {
	const (
		fixServer = "check the names, the expiry and the chain of transport.tls.cert_path, and that the clients trust its authority"
		fixClient = "give the clients a valid certificate from the authority in transport.tls.client_ca_path"
	)
	text := ""
	if err != nil {
		text = err.Error()
	}
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return reason{cause: "the client certificate has expired, or this node does not trust it", fix: fixClient}, true
	case strings.Contains(text, "didn't provide a certificate"):
		return reason{cause: "they have no client certificate", fix: fixClient}, true
	case op != nil && op.Op == "remote error" && strings.Contains(text, "certificate"):
		return reason{cause: "the clients refuse the certificate of this node (" + op.Err.Error() + ")", fix: fixServer}, true
	case strings.Contains(text, "bad record MAC"): // OpenSSL does not encrypt its alert.
		return reason{cause: "the clients seem to refuse the certificate of this node", fix: fixServer}, true
	case strings.Contains(text, "unsupported versions: []"): // SSL 3, with which HAProxy checks a port
		return reason{}, false
	case strings.Contains(text, "unsupported versions"), strings.Contains(text, "no cipher suite"),
		strings.Contains(text, "unsupported application protocols"):
		return reason{cause: "the clients and this node have no common version, cipher or protocol of TLS",
			fix: "compare the transport.tls settings with those of the clients"}, true
	}
	// Node.js sends no alert. It ends a handshake of TLS 1.3 early, while a check completes it or resets the connection. With
	// TLS 1.2 it completes the handshake too, and differs from a check only by what it asks for.
	isRefusal := errors.Is(err, io.EOF) && state.Version != 0 ||
		state.Version == tls.VersionTLS12 && state.NegotiatedProtocol != "" && state.ServerName != ""
	return reason{cause: "the clients leave without a request, so they seem to refuse the certificate of this node",
		fix: fixServer}, isRefusal
}

// parseHead returns the request with the complete lines of the input, or nil.
func parseHead(input []byte) *http.Request {
	lines := input[:bytes.LastIndexByte(input, '\n')+1]
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(slices.Concat(lines, []byte("\r\n")))))
	if err != nil {
		return nil
	}
	return r
}

// isOfOperator reports whether a command has sent a request. It shows the error itself.
func isOfOperator(path string) bool {
	return path == wire.StatusPath || path == wire.DoctorPath || path == wire.OverviewPath
}
