package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"mainstem/stream"
)

// valueNone is the value of a header that removes or disables something.
const valueNone = "none"

// changesPolicy reports whether a PATCH has a header that setPolicy reads.
func changesPolicy(h http.Header) bool {
	return len(h[headerTTL])+len(h[headerExpiresAt])+len(h[headerTTLAfterClose])+
		len(h[headerRetentionBytes])+len(h[headerRetentionAge]) > 0
}

// setPolicy responds to a PATCH that changes the lifetime or the retention.
func (s *Server) setPolicy(c *requestContext, name stream.Name, condition *stream.Condition) error {
	cmd, err := parseSetPolicy(c.Request().Header)
	if err != nil {
		return err
	}
	if err := c.checkServiceAcceptsPut("this stream"); err != nil {
		return err
	}
	cmd.Name, cmd.If = name, condition
	out, err := c.submit(cmd)
	if err != nil {
		return err
	}
	c.writeTail(&out)
	return nil
}

// parseSetPolicy parses the same headers as a PUT. The value none removes a part.
func parseSetPolicy(sent http.Header) (cmd stream.SetPolicy, err error) {
	if len(sent[headerErase])+len(sent[headerEarliestOffset]) > 0 {
		return cmd, malformed("a lifetime or a retention", "was sent with Stream-Erase or Stream-Earliest-Offset",
			"send two requests")
	}
	// A new lifetime also replaces the TTL after the close, which could delete the stream earlier.
	const lifetime = stream.PartLifetime | stream.PartTTLAfterClose
	h := http.Header{}
	for name, parts := range map[string]stream.PolicyParts{
		headerTTL: lifetime, headerExpiresAt: lifetime, headerTTLAfterClose: stream.PartTTLAfterClose,
		headerRetentionBytes: stream.PartRetentionBytes, headerRetentionAge: stream.PartRetentionAge,
	} {
		values := sent[name]
		if len(values) > 0 {
			cmd.Parts |= parts
		}
		if len(values) != 1 || !strings.EqualFold(values[0], valueNone) {
			h[name] = values
		}
	}
	cmd.Policy, err = parsePolicy(h)
	if rej := (*stream.Rejection)(nil); errors.As(err, &rej) { // In a PATCH, an omitted header keeps its value.
		problem, _, omits := strings.Cut(rej.Detail, "; omit the header")
		if omits {
			rej.Detail = problem + "; send none to remove the limit"
		}
	}
	return cmd, err
}

func parsePolicy(h http.Header) (p stream.Policy, err error) {
	if p.Lifetime, err = parseLifetime(h); err != nil {
		return p, err
	}
	if p.Retention, err = parseRetention(h); err != nil {
		return p, err
	}
	afterClose, err := optionalHeader(h, headerTTLAfterClose)
	if err == nil {
		p.TTLAfterClose, err = stream.ParseTTLAfterClose(afterClose)
	}
	return p, err
}
