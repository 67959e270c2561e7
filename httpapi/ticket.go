package httpapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"mainstem/httpapi/forwarded"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// A proxy that checks or routes by the path cannot see the streams in a shared request. Each part therefore needs
// a ticket. It proves that a single request of the same kind for the same name has just reached this cluster.
// A client that no proxy separates from the node gets a direct ticket, which is valid for all streams.

const (
	// ticketLifetime is for how long a client can go on after a proxy has begun to refuse its appends.
	ticketLifetime = 10 * time.Second
	// readTicketLifetime is the usual duration of an SSE connection, which a proxy also checks only at its beginning.
	readTicketLifetime = time.Minute
	// directTicketLifetime lets the requests of a large burst wait for their connections.
	directTicketLifetime = time.Minute

	directTicketPrefix = "*"
)

// canShare reports whether the client may send batched appends. An authorisation service must see each append.
func canShare(c *request.Context) bool {
	return c.Principal == nil || !c.Principal.RequestOnly()
}

// isUnproxied reports whether the node sees no sign of a proxy, or of another handler in front of it.
func (s *Server) isUnproxied(c *request.Context) bool {
	return s.cfg.HasOwnPort && !forwarded.IsProxied(c.Request())
}

// isDirect reports whether the client can use a direct ticket. The node itself must check its permissions.
func (s *Server) isDirect(c *request.Context) bool {
	return c.Principal != nil && canShare(c) && s.isUnproxied(c)
}

// setDirectTicket adds a direct ticket to the response. Only the client can detect a proxy that adds no header: it
// has dialled another port, or the proxy has changed Connection, which is for one hop (RFC 9110, 7.6.1).
func (s *Server) setDirectTicket(c *request.Context) {
	r, h := c.Request(), c.Response().Header()
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local == nil || r.ProtoMajor != 1 || r.ProtoMinor != 1 || r.Close || h[header.Connection] != nil {
		return
	}
	ticket := directTicketPrefix + s.newTicket(directSubject(r), directTicketLifetime)
	h.Set(header.Connection, "keep-alive, "+header.DirectTicket)
	h.Set(header.DirectTicket, strconv.Itoa(local.Port)+" "+ticket)
}

// ticketKey differs between clusters, also if they have the same join token.
func (s *Server) ticketKey() []byte { return []byte(s.cfg.ListingSecret() + s.cluster.ClusterID()) }

// The subject of a ticket is what it permits. A name contains no space and no control character, so subjects of different
// kinds differ.

// appendSubject is the same for all temporary producers, because a client takes any idle one for an append.
func appendSubject(name stream.Name, producer string) string {
	if stream.IsTemporaryProducer(producer) {
		producer = stream.TemporaryProducerPrefix
	}
	return string(name) + " " + producer
}

func directSubject(r *http.Request) string { return "\ndirect " + r.Host }

func readSubject(name stream.Name) string { return "\nstream " + string(name) }

func folderSubject(query url.Values) string {
	return fmt.Sprintf("\nfolder %q %q %q", query.Get("prefix"), query.Get("delimiter"), query["label"])
}

// ticketOf returns the time of the expiry, a dot and a signature. The time contains no space.
func ticketOf(key []byte, expiry, subject string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("ticket " + expiry + " " + subject))
	return expiry + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16])
}

func (s *Server) newTicket(subject string, lifetime time.Duration) string {
	return ticketOf(s.ticketKey(), strconv.FormatInt(s.cfg.Now().Add(lifetime).UnixMilli(), 36), subject)
}

func (s *Server) setReadTicket(c *request.Context, subject string) {
	c.Response().Header().Set(header.Ticket, s.newTicket(subject, readTicketLifetime))
}

// issueTicket adds a ticket to a response with a chunk, if the client has asked for one. Reads ask with a parameter,
// because caches tell URLs apart, and a proxy can refuse a new header in its response to a preflight.
func (r *readRequest) issueTicket() {
	if r.query.wantsTicket && !r.query.isPage() {
		r.server.setReadTicket(r.Context, readSubject(r.query.Name))
		r.Response().Header()[header.CacheControl] = header.NoStore
	}
}

// withFolderTicket adds a ticket to a successful listing, if the client has asked for one.
func (s *Server) withFolderTicket(list request.Handler) request.Handler {
	return func(c *request.Context) error {
		if query := c.Request().URL.Query(); c.Request().Method == http.MethodGet && wantsFolderTicket(query) {
			s.setReadTicket(c, folderSubject(query))
		}
		err := list(c)
		if err != nil {
			c.Response().Header().Del(header.Ticket)
		}
		return err
	}
}

// wantsFolderTicket is false for a listing with further parameters. A proxy may have permitted it because of them.
func wantsFolderTicket(query url.Values) bool {
	for name := range query {
		if !slices.Contains([]string{"ticket", "prefix", "delimiter", "label", "limit", "token"}, name) {
			return false
		}
	}
	return query.Get("ticket") == "new"
}

// checkTicket returns an error unless a ticket is valid for a subject.
func (s *Server) checkTicket(key []byte, ticket, subject string) error {
	expiry, _, _ := strings.Cut(ticket, ".")
	ms, err := strconv.ParseInt(expiry, 36, 64)
	switch {
	case err != nil || !hmac.Equal([]byte(ticket), []byte(ticketOf(key, expiry, subject))):
		return problem.TicketInvalid
	case s.cfg.Now().UnixMilli() > ms:
		return problem.TicketExpired
	}
	return nil
}
