package httpapi

import (
	"net/http"
	"strconv"

	"mainstem/stream"
)

// head responds to HEAD of a stream (§5.5). It does not renew the TTL.
func (s *Server) head(c *requestContext) error {
	ctx, h := c.Request().Context(), c.Response().Header()
	h[headerExtensions] = s.extensions
	name, condition, err := c.streamAndCondition()
	if err != nil {
		return err
	}
	session, err := c.newReadSession()
	if err != nil {
		return err
	}
	info, err := session.checkedInfo(ctx, name, condition)
	if err != nil {
		return err
	}
	tag := streamETag(&info)
	h[headerContentSecurity] = valSandbox
	h[headerCacheControl] = valNoStore
	h[headerContentType] = []string{string(info.ContentType)}
	h[headerNextOffset] = []string{info.Tail.String()}
	setIndex(h, headerNextIndex, info.TailIndex)
	if s.cluster.Supports(stream.ConditionsFeatureLevel) { // An older node would ignore the header in a request.
		setIncarnation(h, info.Incarnation)
	}
	h[headerETag] = []string{tag}
	if ttl := info.Lifetime.TTLText(); ttl != "" {
		h[headerTTL] = []string{ttl}
	}
	if at := info.Lifetime.ExpiresAtText(); at != "" {
		h[headerExpiresAt] = []string{at}
	}
	if info.TTLAfterClose > 0 {
		h[headerTTLAfterClose] = []string{strconv.FormatUint(info.TTLAfterClose, 10)}
	}
	setRetentionHeaders(h, &info)
	if info.LeaseSeconds > 0 {
		setLeaseHeader(h, info.LeaseSeconds)
	}
	if info.Closed {
		h[headerClosed] = valTrue
	}
	status := http.StatusOK
	if matchesETag(c.Request().Header[headerIfNoneMatch], tag) {
		status = http.StatusNotModified
	}
	c.Response().WriteHeader(status)
	return nil
}

func setRetentionHeaders(h http.Header, info *stream.Info) {
	if bytes := info.Retention.BytesText(); bytes != "" {
		h[headerRetentionBytes] = []string{bytes}
	}
	if age := info.Retention.AgeText(); age != "" {
		h[headerRetentionAge] = []string{age}
	}
	if info.Compacted {
		h[headerCompact] = []string{stream.CompactState}
	}
	if info.Trimmed {
		setEarliestOffset(h, info.Earliest)
	}
}
