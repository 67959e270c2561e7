package httpapi

import (
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
	"mainstem/httpapi/subscriptions"
)

// extensionsOf returns the value of Stream-Extensions, which names what a server supports beyond the protocol.
// docs/http-api.md explains each name. Clients depend on the names, so none of them can change.
func extensionsOf(cfg *Config) []string {
	names := []string{
		"positions", "numbers", "pages", "checkpoints", "gzip-requests", "last-event-id", "read-consistency",
		"compare-and-append", "listing", "folders", "access", "rules", "ttl-after-close", "patch", "retention",
		"compaction", "erase", "leases", "timing", "conditions", "shared-appends", "shared-reads", "backend-streams",
	}
	if !cfg.DisableCompression {
		names = append(names, "compression")
	}
	if cfg.StateOffsets {
		names = append(names, "state-offsets")
	}
	if cfg.Subscriptions != nil {
		names = append(names, "wake-options")
	}
	names = append(names, "labels", "blocks")
	if cfg.Subscriptions != nil {
		names = append(names, "consumers")
	}
	names = append(names, "message-ids")
	if _, ok := cfg.Subscriptions.(subscriptions.Groups); ok {
		names = append(names, "fetch")
	}
	return []string{strings.Join(names, ", ")}
}

// preflight responds to OPTIONS.
func (s *Server) preflight(c *request.Context) error {
	c.Response().Header()[header.Extensions] = s.extensions
	c.Preflight()
	return nil
}
