package public

import (
	"strings"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/httpapi"
)

func TestAWriterAdvisesALongerLeaseOnlyAfterAnExpiry(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	for cause, wantsAdvice := range map[string]bool{"failure": false, "expiry": true} {
		w, err := c.NewWriter(t.Context(), cause, client.WriterOptions{Lease: time.Hour})
		must(t, err)
		_, err = c.Append(t.Context(), cause, nil, client.AppendOptions{Close: true, CloseReason: client.ClosedByLease, CloseCause: cause})
		must(t, err)
		_ = w.Write(1) // Close returns the same error.
		err = w.Close()
		wantError(t, err, client.ErrLeaseExpired)
		wantError(t, err, client.ErrClosed)
		if info, _ := c.Head(t.Context(), cause); info.CloseCause != cause || strings.Contains(err.Error(), "lease") != wantsAdvice {
			t.Errorf("%s: got the cause %q and %v", cause, info.CloseCause, err)
		}
	}
}
