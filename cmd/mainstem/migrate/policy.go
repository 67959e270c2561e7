package migrate

import (
	"time"

	"mainstem/client"
)

// policy is the lifetime and the retention of a stream. Only Mainstem can change them after the creation.
type policy struct {
	lifetime struct {
		ttl, afterClose time.Duration
		expiresAtMillis int64
	}
	retentionAge   time.Duration
	retentionBytes int64
}

func policyOf(info client.Info) (p policy) {
	if info.TTLSeconds != nil {
		p.lifetime.ttl = Seconds(*info.TTLSeconds)
	} else if at, err := time.Parse(time.RFC3339, info.ExpiresAt); err == nil {
		p.lifetime.expiresAtMillis = at.UnixMilli()
	}
	p.lifetime.afterClose = Seconds(info.TTLAfterCloseSeconds)
	p.retentionAge, p.retentionBytes = Seconds(info.RetentionAgeSeconds), int64(info.RetentionBytes)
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
