package httpapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"mainstem/stream"
)

// A proxy that checks or routes by the path cannot see the streams in a shared request. Each part therefore needs
// a ticket. It proves that a single append of this producer to this stream has just reached this cluster.

const (
	headerTicket = "Stream-Ticket"
	// ticketLifetime is for how long a client can go on after a proxy has begun to refuse its appends.
	ticketLifetime = 10 * time.Second
)

var (
	errCannotShare = &problem{
		problemType: problemType{http.StatusForbidden, codeForbidden, "NOT_ALLOWED"},
		detail: "signed-in users and clients of an authorisation service cannot use " + pathAppends +
			"; nothing was written; send single appends",
	}
	errTicketInvalid = &problem{
		problemType: problemType{http.StatusForbidden, codeForbidden, "TICKET_INVALID"},
		detail:      "the ticket is not for this stream, producer and cluster; nothing was written; send a single append",
	}
	errTicketExpired = &problem{
		problemType: problemType{http.StatusForbidden, codeForbidden, "TICKET_EXPIRED"},
		detail:      "the ticket has expired; nothing was written; send a single append with Stream-Ticket: new",
	}
)

// canShare reports whether the client may send shared requests. An authorisation service must see each append. The
// limits of a signed-in user assume that a request is one operation.
func (c *requestContext) canShare() bool {
	return c.principal == nil || !c.principal.RequestOnly() && !c.principal.IsUser()
}

// ticketKey differs between clusters, also if they have the same join token.
func (s *Server) ticketKey() []byte { return []byte(s.cfg.ListingSecret() + s.cluster.ClusterID()) }

// ticketOf returns the time of the expiry, a dot and a signature. Neither the time nor a name contains a space.
func ticketOf(key []byte, expiry string, name stream.Name, producer string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("ticket " + expiry + " " + string(name) + " " + producer))
	return expiry + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16])
}

// issueTicket adds a ticket to the response to a successful append, if the client has asked for one.
func (a *appendRequest) issueTicket() {
	s, p := a.server, a.cmd.Producer
	if a.Request().Header.Get(headerTicket) == "new" && p != nil && !a.cmd.Body.Empty() && a.canShare() {
		expiry := strconv.FormatInt(s.cfg.Now().Add(ticketLifetime).UnixMilli(), 36)
		a.Response().Header().Set(headerTicket, ticketOf(s.ticketKey(), expiry, a.name, p.ID))
	}
}

// checkTicket returns an error unless the part has a valid ticket.
func (c *requestContext) checkTicket() error {
	name, err := c.streamName()
	if err != nil {
		return err
	}
	p := c.part
	expiry, _, _ := strings.Cut(p.Ticket, ".")
	ms, err := strconv.ParseInt(expiry, 36, 64)
	switch {
	case err != nil || !hmac.Equal([]byte(p.Ticket), []byte(ticketOf(p.ticketKey, expiry, name, p.ProducerID))):
		return errTicketInvalid
	case c.server.cfg.Now().UnixMilli() > ms:
		return errTicketExpired
	}
	return nil
}
