package migrate

import (
	"net/http"
	"time"
)

const (
	responseBytesMax = 1 << 30 // Some servers send a whole stream in one response.
	headerTimeout    = 90 * time.Second
)

// NewSourceHTTPClient returns a client that limits its connections, and the size of responses.
// It follows no redirects, so that only the source receives its credentials.
func NewSourceHTTPClient(connectionsMax int) *http.Client {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.MaxConnsPerHost, t.MaxIdleConnsPerHost, t.MaxIdleConns = connectionsMax, connectionsMax, connectionsMax
	t.ResponseHeaderTimeout = headerTimeout
	return &http.Client{
		Transport:     limitedTransport{t, responseBytesMax},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// limitedTransport limits the size of responses after decompression.
type limitedTransport struct {
	*http.Transport
	bytesMax int64
}

func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.Transport.RoundTrip(r)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, t.bytesMax)
	}
	return res, err
}
