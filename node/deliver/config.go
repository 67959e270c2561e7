package deliver

import (
	"cmp"
	cryptorand "crypto/rand"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
)

const (
	// tasksMax limits the concurrent tasks of the leader. A task proposes commands for one
	// subscription and may send a request.
	tasksMax = 256

	keyEncryptionKeyLen = 32

	requestTimeoutMax      = 30 * time.Second // of one delivery, which also ends before its lease
	deliveriesPerDomainMax = 8                // in flight to one registrable domain
)

// Config configures a Deliverer. A zero value selects the documented default.
type Config struct {
	// Allow lists the targets that may have private addresses and may use plain HTTP.
	Allow AllowList
	// AllowInsecure permits webhooks at http://localhost and http://127.0.0.1.
	AllowInsecure bool
	// KeyEncryptionKey has 32 bytes and encrypts signing keys. Without it they are stored in plain
	// text.
	KeyEncryptionKey []byte
	DeliveriesMax    int // deliveries in flight; 64

	Now      func() time.Time      // time.Now; compared with the log and with tokens, and can jump
	Random   func(b []byte)        // fills b with random bytes; crypto/rand
	Jitter   func(max int) int     // returns a random number from 0 to max-1; math/rand/v2
	Resolver *net.Resolver         // net.DefaultResolver
	TLS      *tls.Config           // system root certificates
	Log      *slog.Logger          // nothing is logged
	Metrics  prometheus.Registerer // metrics are not published

	Conditions *conditions.List // nothing is reported
}

// Validate returns an error that names the invalid field.
func (c Config) Validate() error {
	switch {
	case len(c.KeyEncryptionKey) != 0 && len(c.KeyEncryptionKey) != keyEncryptionKeyLen:
		return fmt.Errorf("deliver: KeyEncryptionKey has %d bytes; use %d, or none",
			len(c.KeyEncryptionKey), keyEncryptionKeyLen)
	case len(c.Allow) > TargetsMax:
		return fmt.Errorf("deliver: Allow has %d entries; use at most %d", len(c.Allow), TargetsMax)
	case c.DeliveriesMax < 0 || c.DeliveriesMax > tasksMax/2:
		return fmt.Errorf("deliver: DeliveriesMax is %d; use 1 to %d, or 0 for 64", c.DeliveriesMax, tasksMax/2)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.DeliveriesMax = cmp.Or(c.DeliveriesMax, 64)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Random == nil {
		c.Random = func(b []byte) { _, _ = cryptorand.Read(b) } // It never returns an error.
	}
	if c.Jitter == nil {
		c.Jitter = rand.IntN
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	return c
}
