package server

import (
	"fmt"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
)

// The alert CertificateExpiry uses the same limits.
const (
	certificateWarning  = 14 * 24 * time.Hour
	certificateCritical = 2 * 24 * time.Hour
)

func (c *credentials) watchExpiries(list *conditions.List) {
	if c.clientTLS != nil {
		watchExpiry(list, "clients", c.clientTLS.metrics.expiry)
	}
	if c.peerTLS != nil {
		watchExpiry(list, "peers", c.peerExpiry)
	}
}

// watchExpiry reports a certificate that expires soon. expiry has the Unix time of the one in use.
func watchExpiry(list *conditions.List, use string, expiry *atomic.Int64) {
	check := list.Watch(conditions.CertificateExpiry, func() []conditions.Fault {
		at := time.Unix(expiry.Load(), 0).UTC()
		left, verb := time.Until(at), "expires"
		if left > certificateWarning {
			return nil
		}
		if left <= 0 {
			verb = "expired"
		}
		f := conditions.Fault{Subject: use,
			Cause: fmt.Sprintf("the certificate of %s for %s %s at %s", list.NodeID(), use, verb, at.Format(time.RFC3339))}
		if left <= certificateCritical {
			f.Severity = conditions.Critical
		}
		return []conditions.Fault{f}
	})
	check()
}
