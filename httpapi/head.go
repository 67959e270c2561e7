package httpapi

import (
	"net/http"
	"strconv"

	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// head responds to HEAD of a stream (§5.5). It does not renew the TTL.
func (s *Server) head(c *request.Context) error {
	ctx, h := c.Ctx(), c.Response().Header()
	h[header.Extensions] = s.extensions
	name, condition, err := s.streamAndPrecondition(c)
	if err != nil {
		return err
	}
	session, err := c.NewSession()
	if err != nil {
		return err
	}
	info, err := session.Info(ctx, name, condition)
	if err != nil {
		return err
	}
	tag := streamETag(&info)
	h[header.ContentSecurity] = header.Sandbox
	h[header.CacheControl] = header.NoStore
	h[header.ContentType] = []string{string(info.ContentType)}
	h[header.NextOffset] = []string{info.Tail.String()}
	header.SetIndex(h, header.NextIndex, info.TailIndex)
	header.SetIncarnation(h, info.NewestIncarnation())
	h[header.ETag] = []string{tag}
	if ttl := info.Lifetime.TTLText(); ttl != "" {
		h[header.TTL] = []string{ttl}
	}
	if at := info.Lifetime.ExpiresAtText(); at != "" {
		h[header.ExpiresAt] = []string{at}
	}
	if info.TTLAfterClose > 0 {
		h[header.TTLAfterClose] = []string{strconv.FormatUint(info.TTLAfterClose, 10)}
	}
	setRetentionHeaders(h, &info)
	if info.LeaseSeconds > 0 {
		h.Set(header.Lease, strconv.FormatUint(info.LeaseSeconds, 10))
	}
	if info.Closed {
		header.SetClosed(h, info.CloseReason)
	}
	header.SetLabels(h, info.Labels)
	status := http.StatusOK
	if matchesETag(c.Request().Header[header.IfNoneMatch], tag) {
		status = http.StatusNotModified
	}
	c.Response().WriteHeader(status)
	return nil
}

func setRetentionHeaders(h http.Header, info *stream.Info) {
	if bytes := info.Retention.BytesText(); bytes != "" {
		h[header.RetentionBytes] = []string{bytes}
	}
	if age := info.Retention.AgeText(); age != "" {
		h[header.RetentionAge] = []string{age}
	}
	if info.Compacted {
		h[header.Compact] = []string{stream.CompactState}
	}
	if info.Trimmed {
		header.SetEarliestOffset(h, info.Earliest)
	}
}
