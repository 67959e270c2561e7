package deliver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"time"

	"mainstem/internal/retryafter"
)

const (
	// responseBytesMax limits how much of a receiver's response is read.
	responseBytesMax = 64 << 10
	// retryAfterMax limits the time by which a receiver can postpone the next delivery.
	retryAfterMax = 10 * time.Minute
)

// statusError is a response with a status other than 2xx.
type statusError struct {
	status     int
	retryAfter time.Duration // 0 without Retry-After
}

func (e *statusError) Error() string {
	if e.retryAfter > 0 {
		return fmt.Sprintf("the receiver returned status %d with Retry-After; the retry waits for %s",
			e.status, e.retryAfter.Round(time.Second))
	}
	return fmt.Sprintf("the receiver returned status %d", e.status)
}

// httpSender implements sender with HTTP requests.
type httpSender struct {
	allow         AllowList
	allowInsecure bool
	https         *http.Client // connects only to public addresses and listed targets
	http          *http.Client // plain HTTP to this machine, for development
	listed        *http.Client // plain HTTP; connects only to listed targets
}

func newHTTPSender(cfg Config) *httpSender {
	return &httpSender{
		allow:         cfg.Allow,
		allowInsecure: cfg.AllowInsecure,
		https:         newClient(cfg, checkPublic),
		http:          newClient(cfg, checkLoopback),
		listed:        newClient(cfg, rejectPlainHTTP),
	}
}

// send implements sender. The error explains a result other than done and accepted. It does not
// contain the URL, whose path may be secret.
func (s *httpSender) send(
	ctx context.Context, target string, body []byte, signature string, connected func(netip.Addr),
) (result, error) {
	if err := s.allow.checkURL(target, s.allowInsecure); err != nil {
		return resultAddress, err // The configuration may have changed since the subscription was created.
	}
	request, err := http.NewRequestWithContext(traceAddress(ctx, connected), http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return resultAddress, errors.New("the URL is invalid")
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "mainstem")
	request.Header.Set(headerSignature, signature)
	client := s.https
	if request.URL.Scheme == "http" {
		client = s.listed
		if s.allowInsecure && isDevelopmentHost(request.URL.Hostname()) {
			client = s.http
		}
	}
	response, err := client.Do(request)
	if err != nil {
		return classifyError(err)
	}
	defer response.Body.Close()
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return resultStatus, &statusError{response.StatusCode, retryafter.Delay(response.Header, retryAfterMax)}
	}
	content, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return classifyError(err)
	}
	if isDone(content) {
		return resultDone, nil
	}
	return resultAccepted, nil
}

// isDone reports whether a response is a JSON object with "done": true (§7.1). After any other
// response, the receiver reports the end of its work with a callback.
func isDone(response []byte) bool {
	var r struct {
		Done bool `json:"done"`
	}
	return json.Unmarshal(response, &r) == nil && r.Done
}

func classifyError(err error) (result, error) {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err // without the URL
	}
	var netErr net.Error
	switch {
	case errors.Is(err, errAddress):
		return resultAddress, err
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &netErr) && netErr.Timeout():
		return resultTimeout, err
	}
	return resultBroken, err
}

func (s *httpSender) closeIdle() {
	s.https.CloseIdleConnections()
	s.http.CloseIdleConnections()
	s.listed.CloseIdleConnections()
}

// traceAddress returns a context for a request that calls connected with the address of each
// connection that the request opens or reuses.
func traceAddress(ctx context.Context, connected func(netip.Addr)) context.Context {
	report := func(address string) {
		if a, err := netip.ParseAddrPort(address); err == nil {
			connected(a.Addr())
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, address string) { report(address) },
		GotConn:      func(c httptrace.GotConnInfo) { report(c.Conn.RemoteAddr().String()) },
	})
}
