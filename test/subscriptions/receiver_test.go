package subscriptions

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
)

// webhookReceiver receives webhooks. It verifies signatures with the public keys that the server
// publishes, and stores the deliveries.
type webhookReceiver struct {
	subscriptionClient
	url    string
	handle func(w http.ResponseWriter, d webhookDelivery)

	mu         sync.Mutex
	keys       map[string]ed25519.PublicKey
	deliveries []webhookDelivery
	wakes      map[string]string // wake ID by subscription and generation
	errors     []string
	calls      sync.WaitGroup // running callbacks
}

type webhookDelivery struct {
	at             time.Time
	kid            string
	SubscriptionID string         `json:"subscription_id"`
	WakeID         string         `json:"wake_id"`
	Generation     uint64         `json:"generation"`
	Streams        []linkedStream `json:"streams"`
	CallbackURL    string         `json:"callback_url"`
	CallbackToken  string         `json:"callback_token"`
}

func startReceiver(t *testing.T, c subscriptionClient, handle func(w http.ResponseWriter,
	d webhookDelivery)) *webhookReceiver {
	t.Helper()
	addr := harness.FreeAddr(t)
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	r := &webhookReceiver{subscriptionClient: c, url: "http://" + addr, handle: handle,
		keys: map[string]ed25519.PublicKey{}, wakes: map[string]string{}}
	server := &http.Server{Handler: r}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(listener) // returns when the server is closed
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-served
		r.calls.Wait()
	})
	return r
}

func (r *webhookReceiver) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, err := io.ReadAll(q.Body)
	if err != nil {
		return // the leader was killed during the request
	}
	d := webhookDelivery{at: time.Now()}
	if err := json.Unmarshal(body, &d); err != nil {
		r.errorf("decode the body: %v", err)
	}
	if q.Method != http.MethodPost || q.Header.Get("Content-Type") != "application/json" {
		r.errorf("got method %s and Content-Type %q", q.Method, q.Header.Get("Content-Type"))
	}
	if d.kid, err = r.verify(q.Context(), q.Header.Get("Webhook-Signature"), body); err != nil {
		if q.Context().Err() == nil {
			r.errorf("signature of generation %d: %v", d.Generation, err)
		}
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	r.mu.Lock()
	r.deliveries = append(r.deliveries, d)
	key := fmt.Sprintf("%s/%d", d.SubscriptionID, d.Generation)
	if before, ok := r.wakes[key]; ok && before != d.WakeID {
		r.errors = append(r.errors, fmt.Sprintf("%s has the wake IDs %s and %s", key, before, d.WakeID))
	}
	r.wakes[key] = d.WakeID
	r.mu.Unlock()
	r.handle(w, d)
}

var signaturePattern = regexp.MustCompile(`^t=(\d+),kid=(ds_[A-Za-z0-9_-]+),ed25519=([A-Za-z0-9_-]+)$`)

// verify verifies a signature as described in section 7.1 of the protocol, and returns the ID of
// the key.
func (r *webhookReceiver) verify(ctx context.Context, header string, body []byte) (kid string, err error) {
	m := signaturePattern.FindStringSubmatch(header)
	if m == nil {
		return "", fmt.Errorf("invalid header %q", header)
	}
	t, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil || time.Since(time.Unix(t, 0)).Abs() > 5*time.Minute {
		return "", fmt.Errorf("invalid time %s", m[1])
	}
	key, err := r.key(ctx, m[2])
	if err != nil {
		return "", err
	}
	signature, err := base64.RawURLEncoding.DecodeString(m[3])
	if err != nil || !ed25519.Verify(key, append([]byte(m[1]+"."), body...), signature) {
		return "", fmt.Errorf("the signature is wrong (error %v)", err)
	}
	return m[2], nil
}

// key returns a public key. If it does not know the key, it gets all keys from a node.
func (r *webhookReceiver) key(ctx context.Context, kid string) (ed25519.PublicKey, error) {
	r.mu.Lock()
	key, ok := r.keys[kid]
	r.mu.Unlock()
	if ok {
		return key, nil
	}
	for ctx.Err() == nil {
		found, err := r.fetchKeys(ctx)
		if err == nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.keys = found
			if key, ok := found[kid]; ok {
				return key, nil
			}
			return nil, fmt.Errorf("the server does not publish key %s", kid)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil, ctx.Err()
}

func (r *webhookReceiver) fetchKeys(ctx context.Context) (map[string]ed25519.PublicKey, error) {
	client := r.nodes[rand.IntN(len(r.nodes))].Client()
	defer client.CloseIdle()
	a, err := client.Do(ctx, http.MethodGet, harness.StreamPath("__ds/jwks.json"), nil, nil)
	if err != nil || a.Status != http.StatusOK {
		return nil, fmt.Errorf("%s (%v)", a, err)
	}
	var set struct {
		Keys []struct{ Kty, Crv, Kid, X, D string }
	}
	if err := json.Unmarshal(a.Body, &set); err != nil {
		return nil, err
	}
	keys := map[string]ed25519.PublicKey{}
	for _, k := range set.Keys {
		x, err := base64.RawURLEncoding.DecodeString(k.X)
		if err != nil || len(x) != ed25519.PublicKeySize || k.Kty != "OKP" || k.Crv != "Ed25519" || k.D != "" {
			r.errorf("invalid public key %+v (error %v)", k, err)
			continue
		}
		keys[k.Kid] = x
	}
	return keys, nil
}

func (r *webhookReceiver) errorf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func (r *webhookReceiver) received() []webhookDelivery {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]webhookDelivery(nil), r.deliveries...)
}

// check fails the test if the receiver found an error.
func (r *webhookReceiver) check(t *testing.T) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.errors {
		t.Errorf("receiver: %s", c)
	}
}

// answerRandomly responds like real receivers: usually with success, sometimes with an error, and
// sometimes with a later callback, which can be missing.
func (r *webhookReceiver) answerRandomly(w http.ResponseWriter, d webhookDelivery) {
	switch action := rand.IntN(20); {
	case action < 2:
		w.WriteHeader(http.StatusServiceUnavailable)
	case action < 8:
		w.WriteHeader(http.StatusAccepted)
		if action > 2 { // otherwise the callback is missing
			r.calls.Add(1)
			go r.callback(d)
		}
	default:
		_, _ = io.WriteString(w, `{"done":true}`)
	}
}

// callback extends the lease once and then acknowledges the data.
func (r *webhookReceiver) callback(d webhookDelivery) {
	defer r.calls.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	body := wakeCall{WakeID: d.WakeID, Generation: d.Generation}
	path := subscription(d.SubscriptionID) + "/callback"
	if status, answer, err := r.do(ctx, http.MethodPost, path, d.CallbackToken, body); err == nil &&
		status != 200 && answer.Error.Code != "FENCED" {
		r.errorf("heartbeat of generation %d: %d %+v", d.Generation, status, answer)
	}
	body.Acks, body.Done = acksOf(d.Streams), true
	status, answer, err := r.do(ctx, http.MethodPost, path, d.CallbackToken, body)
	if err == nil && status != 200 && answer.Error.Code != "FENCED" {
		r.errorf("callback of generation %d: %d %+v", d.Generation, status, answer)
	}
}

type wakeCall struct {
	WakeID     string        `json:"wake_id"`
	Generation uint64        `json:"generation"`
	Acks       []ackedOffset `json:"acks,omitempty"`
	Done       bool          `json:"done,omitempty"`
}

type ackedOffset struct {
	Stream string `json:"stream"`
	Offset string `json:"offset"`
}

func acksOf(streams []linkedStream) (acks []ackedOffset) {
	for _, s := range streams {
		if s.HasPending {
			acks = append(acks, ackedOffset{s.Path, s.TailOffset})
		}
	}
	return acks
}
