package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestACertificateThatExpiresIsAConditionUntilItsRenewal(t *testing.T) {
	const day = 24 * time.Hour
	var expiry atomic.Int64
	expiresIn := func(d time.Duration) func() { return func() { expiry.Store(time.Now().Add(d).Unix()) } }
	list := conditions.New(conditions.Config{NodeID: "b"})
	expiresIn(15 * day)()
	watchExpiry(list, "clients", &expiry)
	for left, want := range map[time.Duration]string{
		5 * day: "warning: the certificate of b for clients expires at",
		day:     "critical: the certificate of b for clients expires at",
		-day:    "critical: the certificate of b for clients expired at",
	} {
		kind := conditions.CertificateExpiry
		if left < 0 {
			kind = conditions.CertificateExpired
		}
		c := conditionstest.Cycle(t, kind, conditionstest.Checked(list), expiresIn(left), expiresIn(15*day))
		if got := string(c.Severity) + ": " + c.Message; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
