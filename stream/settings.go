package stream

import "time"

// Settings are the Policy and the compaction of a stream in the form that clients see. Listings and export files embed
// this type, and a copy of a stream gets all its fields.
type Settings struct {
	TTLSeconds           *uint64 `json:"ttl_seconds,omitempty"` // nil if the stream has no TTL
	ExpiresAt            string  `json:"expires_at,omitempty"`  // RFC 3339
	TTLAfterCloseSeconds uint64  `json:"ttl_after_close_seconds,omitempty"`
	RetentionBytes       uint64  `json:"retention_bytes,omitempty"`
	RetentionAgeSeconds  uint64  `json:"retention_age_seconds,omitempty"`
	Compact              string  `json:"compact,omitempty"`
}

// Settings returns the current settings of the stream.
func (s *State) Settings() Settings {
	settings := Settings{
		ExpiresAt:            s.Lifetime.ExpiresAtText(),
		TTLAfterCloseSeconds: s.TTLAfterClose,
		RetentionBytes:       s.Retention.Bytes,
		RetentionAgeSeconds:  s.Retention.Age,
	}
	if ttl, ok := s.Lifetime.TTL(); ok {
		settings.TTLSeconds = new(uint64(ttl / time.Second))
	}
	if s.IsCompacted() {
		settings.Compact = CompactState
	}
	return settings
}
