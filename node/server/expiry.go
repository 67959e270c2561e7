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
	if c.peerExpiry != nil {
		watchExpiry(list, "peers", c.peerExpiry)
	}
}

// watchExpiry reports a certificate that expires soon or has expired. expiry has the Unix time of the one in use.
func watchExpiry(list *conditions.List, use string, expiry *atomic.Int64) {
	for kind, verb := range map[*conditions.Kind]string{conditions.CertificateExpiry: "expires", conditions.CertificateExpired: "expired"} {
		check := list.Watch(kind, func() []conditions.Fault {
			at := time.Unix(expiry.Load(), 0).UTC()
			left := time.Until(at)
			if left > certificateWarning || (left <= 0) != (kind == conditions.CertificateExpired) {
				return nil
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
}
