package client

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"mainstem/internal/tasks"
)

const (
	defaultWebhookTimeLimit = 20 * time.Second
	// webhookTimeLimitMax ends a request well within the day for which the token of its wake is valid.
	webhookTimeLimitMax = 12 * time.Hour
	wakeBytesMax        = 8 << 20 // 1,000 streams with the longest names
	// signatureAgeMax limits replays. It also limits the use of a key that the cluster has removed.
	signatureAgeMax = 5 * time.Minute
)

var (
	signatureForm = regexp.MustCompile(`^t=(\d{1,12}),kid=([^,]+),ed25519=([\w-]{86})$`)
	errNoWebhook  = errors.New("the request is not a current webhook of this subscription")
)

// WebhookOptions configures Webhook. The zero value is a good default.
type WebhookOptions struct {
	// TimeLimit is the time budget per request. Once it is spent, the handler finishes the current append and
	// leaves the rest to the next request. Keep it well below your platform's time limit. The default is 20 s.
	TimeLimit time.Duration
	// Concurrency, OnError and Timeout are as in ConsumeOptions.
	Concurrency int
	OnError     func(err error, info *MessageInfo)
	Timeout     time.Duration
}

type webhook struct {
	*consumer
	timeLimit time.Duration

	keysMu   tasks.Mutex // guards the next fields
	keys     map[string]ed25519.PublicKey
	loadedAt time.Time
}

// Webhook returns an HTTP handler for the named subscription's webhook. It verifies each request's signature,
// calls handler for the pending messages as Consume does, and then responds.
//
// Create it once rather than per request: unless you set Timeout, its requests share one Concurrency limit. A
// request that finds no free slot receives status 503, and Mainstem retries it. Webhook returns an error only for
// an invalid argument.
func Webhook[T any](
	c *Client, name string, handler func(context.Context, T, MessageInfo) error, options WebhookOptions,
) (http.Handler, error) {
	k, err := newConsumer(c, name, 1, asBatchHandler(handler),
		ConsumeOptions{Concurrency: options.Concurrency, OnError: options.OnError, Timeout: options.Timeout})
	if err != nil {
		return nil, err
	}
	if options.TimeLimit < 0 {
		return nil, errors.New("TimeLimit is negative; use 0 for the default")
	}
	if err := checkUnit("TimeLimit", options.TimeLimit); err != nil {
		return nil, err
	}
	limit := min(cmp.Or(options.TimeLimit, defaultWebhookTimeLimit), webhookTimeLimitMax)
	return &webhook{consumer: k, timeLimit: limit, keysMu: tasks.NewMutex()}, nil
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, err := h.verify(r)
	if err == nil {
		err = h.serve(r.Context(), token)
	}
	if err != nil && !errors.Is(err, errBusy) {
		h.report(err, nil)
	}
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, errNoWebhook):
		w.WriteHeader(http.StatusUnauthorized)
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// serve runs a new worker for each request, so a call that hangs in an earlier one delays only its own stream.
func (h *webhook) serve(ctx context.Context, token string) error {
	limited, cancel := context.WithTimeout(ctx, h.timeLimit)
	defer cancel()
	return runWorker(limited, h.consumer, webhookPolicy(h.options, token))
}

// verify returns the callback token of a request that the cluster has signed.
func (h *webhook) verify(r *http.Request) (string, error) {
	refuse := func(reason string) (string, error) { return "", fmt.Errorf("%w: %s", errNoWebhook, reason) }
	parts := signatureForm.FindStringSubmatch(r.Header.Get("Webhook-Signature"))
	if parts == nil {
		return refuse("it has no valid header Webhook-Signature; check that proxies pass it on")
	}
	seconds, _ := strconv.ParseInt(parts[1], 10, 64) // The form permits only numbers.
	if time.Since(time.Unix(seconds, 0)).Abs() > signatureAgeMax {
		return refuse("its time differs by more than five minutes; check the clocks")
	}
	key, err := h.key(r.Context(), parts[2])
	if err != nil {
		return "", err
	}
	if len(key) != ed25519.PublicKeySize {
		return refuse("the cluster does not have its key; check that Config.URL is its sender")
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, wakeBytesMax))
	if err != nil {
		return "", fmt.Errorf("receive the webhook: %w", err)
	}
	signature, _ := base64.RawURLEncoding.DecodeString(parts[3]) // An invalid text matches no body.
	if !ed25519.Verify(key, append([]byte(parts[1]+"."), body...), signature) {
		return refuse("the signature does not match the body; pass the body as it arrived")
	}
	var wake struct {
		Subscription  string `json:"subscription_id"`
		CallbackToken string `json:"callback_token"`
	}
	if json.Unmarshal(body, &wake) != nil || wake.Subscription != h.name {
		return refuse("it is for " + wake.Subscription + ", not for " + h.name + "; check its URL")
	}
	return wake.CallbackToken, nil
}

// key returns a public key of the cluster, or nil. An unknown key causes at most one request in a second, because
// anyone can send one.
func (h *webhook) key(ctx context.Context, id string) (ed25519.PublicKey, error) {
	if err := h.keysMu.LockContext(ctx); err != nil {
		return nil, err
	}
	defer h.keysMu.Unlock()
	if age := time.Since(h.loadedAt); age > signatureAgeMax || h.keys[id] == nil && age > consumerBeat {
		var set struct{ Keys []struct{ Kid, X string } }
		if err := h.client.call(ctx, request{method: http.MethodGet, url: h.client.base + "__ds/jwks.json"}, nil, &set); err != nil {
			return nil, fmt.Errorf("get the keys of the cluster: %w", err)
		}
		h.keys, h.loadedAt = map[string]ed25519.PublicKey{}, time.Now()
		for _, key := range set.Keys {
			h.keys[key.Kid], _ = base64.RawURLEncoding.DecodeString(key.X) // The caller checks the length.
		}
	}
	return h.keys[id], nil
}
