package httpapi

import (
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
	"mainstem/stream"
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
	return []string{strings.Join(names, ", ")}
}

// currentExtensions adds the extensions that need a feature level as soon as all members support it. An older node
// ignores Stream-Labels and Stream-Message-Id, so a client must find this out before a write.
func (s *Server) currentExtensions() []string {
	names := s.extensions[0]
	if s.cluster.Supports(stream.LabelsFeatureLevel) {
		names += ", labels"
	}
	if s.cluster.Supports(stream.BlocksFeatureLevel) {
		names += ", blocks"
	}
	if s.cluster.Supports(stream.QueueFeatureLevel) && s.cfg.Subscriptions != nil {
		names += ", consumers"
	}
	if s.cluster.Supports(stream.MessageIDsFeatureLevel) {
		names += ", message-ids"
	}
	if s.cluster.Supports(stream.FetchFeatureLevel) && s.groups() != nil {
		names += ", fetch"
	}
	return []string{names}
}

// preflight responds to OPTIONS.
func (s *Server) preflight(c *request.Context) error {
	c.Response().Header()[header.Extensions] = s.currentExtensions()
	c.Preflight()
	return nil
}
