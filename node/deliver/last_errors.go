package deliver

import (
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"sync"
	"syscall"
)

const lastErrorsMax = 1000

// lastErrors has the reason of the last failed delivery of each subscription. It is not replicated.
type lastErrors struct {
	mu    sync.Mutex // guards texts
	texts map[uint64]string
}

// record stores the result of a delivery. The texts contain no addresses, because clients can read them.
func (l *lastErrors) record(number uint64, r result, cause error) {
	text := "the connection failed"
	switch {
	case r == resultStatus && cause != nil:
		text = cause.Error()
	case r == resultTimeout:
		text = "the receiver did not respond in time"
	case r == resultAddress:
		text = "the address is not allowed; see webhooks.allow"
	case errors.As(cause, new(*net.DNSError)):
		text = "the host name of the receiver cannot be resolved"
	case errors.As(cause, new(*tls.CertificateVerificationError)):
		text = "the certificate of the receiver is not valid"
	case errors.Is(cause, syscall.ECONNREFUSED):
		text = "the receiver refused the connection"
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.texts, number)
	if r == resultDone || r == resultAccepted {
		return
	}
	for other := range l.texts { // Entries of deleted subscriptions must not block new ones.
		if len(l.texts) < lastErrorsMax {
			break
		}
		delete(l.texts, other)
	}
	if l.texts == nil {
		l.texts = map[uint64]string{}
	}
	l.texts[number] = text
}

func (l *lastErrors) all() map[uint64]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.texts)
}
