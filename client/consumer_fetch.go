package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/go-faster/jx"

	"mainstem/internal/jsonfields"
)

// The server's limits for a fetch.
const (
	leasesMax        = 1000
	batchMessagesMax = 100_000
	failureBytesMax  = 256
)

type fetchRequest struct {
	Worker       string     `json:"worker"`
	Seq          uint64     `json:"seq"`
	Acks         []leaseAck `json:"acks,omitempty"`
	MaxStreams   int        `json:"max_streams"`
	MaxMessages  int        `json:"max_messages"`
	WholeAppends bool       `json:"whole_appends,omitempty"`
	Wait         int64      `json:"wait_ms"`
	Exclusive    bool       `json:"exclusive,omitempty"`
	Stop         bool       `json:"stop,omitempty"`
	Token        string     `json:"token,omitempty"`
}

type leaseAck struct {
	Stream     string `json:"stream"`
	Lease      uint64 `json:"lease"`
	NextIndex  uint64 `json:"next_index"`
	Error      string `json:"error,omitempty"`
	RetryAfter int64  `json:"retry_after_ms,omitempty"`
	Keep       bool   `json:"keep,omitempty"`
}

type fetchResponse struct {
	Streams       []grant
	Revoked       []uint64
	Rewound       []uint64 // the revoked leases whose message was not skipped
	Paused        bool
	RetryAfterMax int64
	More          bool
	LeaseTTL      int64
	Waited        int64
}

// Field implements jsonfields.Object.
func (r *fetchResponse) Field(name []byte) any {
	switch string(name) {
	case "streams":
		return jsonfields.List(&r.Streams)
	case "revoked":
		return jsonfields.List(&r.Revoked)
	case "rewound":
		return jsonfields.List(&r.Rewound)
	case "paused":
		return &r.Paused
	case "max_retry_after_ms":
		return &r.RetryAfterMax
	case "more":
		return &r.More
	case "lease_ttl_ms":
		return &r.LeaseTTL
	case "waited_ms":
		return &r.Waited
	}
	return jsonfields.Skip{}
}

// grant is one leased stream. It has either its messages or the Offset at which to read them.
type grant struct {
	Stream    string
	Lease     uint64
	Index     uint64
	NextIndex uint64
	Attempt   int // of the first message
	Crashes   int // of the first message
	KeyPrefix string
	Offset    string
	UpToDate  bool
	Trimmed   bool
	Error     string
	Count     uint64 // see decodeFetch
	messages  [][]byte

	Times []appendTime
}

// Field implements jsonfields.Object.
func (g *grant) Field(name []byte) any {
	switch string(name) {
	case "stream":
		return &g.Stream
	case "lease":
		return &g.Lease
	case "index":
		return &g.Index
	case "next_index":
		return &g.NextIndex
	case "attempt":
		return &g.Attempt
	case "crashes":
		return &g.Crashes
	case "key_prefix":
		return &g.KeyPrefix
	case "offset":
		return &g.Offset
	case "up_to_date":
		return &g.UpToDate
	case "trimmed":
		return &g.Trimmed
	case "error":
		return &g.Error
	case "messages":
		return &g.Count
	case "times":
		return jsonfields.List(&g.Times)
	}
	return jsonfields.Skip{}
}

// appendTime is an index, and the append time of the messages from there on.
type appendTime [2]int64

// Decode implements jsonfields.Value.
func (t *appendTime) Decode(d *jx.Decoder) error {
	rest := t[:]
	return d.Arr(func(d *jx.Decoder) (err error) {
		if len(rest) == 0 {
			return d.Skip()
		}
		rest[0], err = d.Int64()
		rest = rest[1:]
		return err
	})
}

// fetch sends a request once. The worker retries by itself, because its leases count from the time of each attempt.
func (k *consumer) fetch(ctx context.Context, q fetchRequest, silence time.Duration) (*fetchResponse, error) {
	body, _ := json.Marshal(q) // Strings and numbers always encode.
	_, body, err := k.client.readBody(ctx, request{
		method: http.MethodPost, url: k.url + "/fetch", header: http.Header{"Content-Type": {jsonType}}, body: body,
		idempotent: true, isOnce: true, isUrgent: true, silence: silence,
	})
	if err != nil {
		return nil, err
	}
	res, err := decodeFetch(body)
	if err != nil {
		return nil, fmt.Errorf("the response is not from Mainstem; check the URL: %w", err)
	}
	return res, nil
}

// decodeFetch replaces each array of messages with its length before it decodes the rest. A valid message can be nested
// so deeply that the decoder would reject the response around it, which would stop all streams.
func decodeFetch(body []byte) (*fetchResponse, error) {
	var (
		key      = []byte(`"messages":`) // Inside a string, the quotes would be escaped.
		envelope []byte
		messages [][]byte
	)
	for i := bytes.Index(body, key); i >= 0; i = bytes.Index(body, key) {
		before := len(messages)
		rest, err := cutArray(body[i+len(key):], func(message []byte) bool {
			messages = append(messages, message)
			return true
		})
		if err != nil {
			return nil, err
		}
		envelope = strconv.AppendInt(append(envelope, body[:i+len(key)]...), int64(len(messages)-before), 10)
		body = rest
	}
	res := new(fetchResponse)
	if err := jsonfields.Parse(append(envelope, body...), res); err != nil {
		return nil, err
	}
	for i := range res.Streams {
		n := min(res.Streams[i].Count, uint64(len(messages)))
		res.Streams[i].messages, messages = messages[:n], messages[n:]
	}
	return res, nil
}
