package migrate

import (
	"time"

	"mainstem/client"
	"mainstem/stream"
)

// Servers, export files and backups all describe a stream with stream.Settings. This file converts them from and to the
// flat types of package client, and the other files pass them on whole.

// settingsOf returns the settings of a stream on a server.
func settingsOf(info client.Info) stream.Settings {
	return stream.Settings{
		TTLSeconds:           info.TTLSeconds,
		ExpiresAt:            info.ExpiresAt,
		TTLAfterCloseSeconds: info.TTLAfterCloseSeconds,
		RetentionBytes:       info.RetentionBytes,
		RetentionAgeSeconds:  info.RetentionAgeSeconds,
		Compact:              info.Compact,
	}
}

// CopyOptions returns the options that create the copy of a stream.
func CopyOptions(contentType string, labels client.Labels, s stream.Settings) (o client.CreateOptions, err error) {
	o = client.CreateOptions{
		ContentType:    contentType,
		Labels:         labels,
		TTLAfterClose:  Seconds(s.TTLAfterCloseSeconds),
		RetentionBytes: int64(s.RetentionBytes),
		RetentionAge:   Seconds(s.RetentionAgeSeconds),
		Compact:        s.Compact,
		IgnoreRules:    true, // A copy must not lose data that its original keeps.
	}
	switch {
	case s.TTLSeconds != nil: // If the original has both, a fixed time could delete a stream that is in use.
		o.TTL = Seconds(*s.TTLSeconds)
	case s.ExpiresAt != "":
		o.ExpiresAt, err = time.Parse(time.RFC3339, s.ExpiresAt)
	}
	return o, wrap("parse the expiry time", err)
}

// policy is the settings of a stream in a comparable form. Only Mainstem can change them after the creation.
type policy struct {
	lifetime struct {
		ttl, afterClose time.Duration
		expiresAtMillis int64
	}
	retentionAge   time.Duration
	retentionBytes int64
}

func policyOf(info client.Info) policy {
	o, _ := CopyOptions("", "", settingsOf(info)) // An invalid expiry time counts as none.
	return policyIn(o)
}

func policyIn(o client.CreateOptions) (p policy) {
	if !o.ExpiresAt.IsZero() {
		p.lifetime.expiresAtMillis = o.ExpiresAt.UnixMilli()
	}
	p.lifetime.ttl, p.lifetime.afterClose = o.TTL, o.TTLAfterClose
	p.retentionAge, p.retentionBytes = o.RetentionAge, o.RetentionBytes
	return p
}

// showsPolicy reports whether the response to a HEAD comes from Mainstem. Other servers can report the remaining time
// as the TTL.
func showsPolicy(info client.Info) bool { return info.NextIndex != nil || info.Compact != "" }

// changeTo returns the update from p to another policy. It is zero if they are equal.
func (p policy) changeTo(to policy) (o client.UpdateOptions) {
	if p.lifetime != to.lifetime {
		if to.lifetime.expiresAtMillis != 0 {
			o.ExpiresAt = new(time.UnixMilli(to.lifetime.expiresAtMillis).UTC())
		} else {
			o.TTL = &to.lifetime.ttl
		}
		if to.lifetime.afterClose != 0 {
			o.TTLAfterClose = &to.lifetime.afterClose
		}
	}
	if p.retentionAge != to.retentionAge {
		o.RetentionAge = &to.retentionAge
	}
	if p.retentionBytes != to.retentionBytes {
		o.RetentionBytes = &to.retentionBytes
	}
	return o
}
