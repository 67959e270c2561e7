package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"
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
	Streams       []grant  `json:"streams"`
	Revoked       []uint64 `json:"revoked"`
	Rewound       []uint64 `json:"rewound"` // the revoked leases whose message was not skipped
	Paused        bool     `json:"paused"`
	RetryAfterMax int64    `json:"max_retry_after_ms"`
	More          bool     `json:"more"`
	LeaseTTL      int64    `json:"lease_ttl_ms"`
	Waited        int64    `json:"waited_ms"`
}

// grant is one leased stream. It has either its messages or the Offset at which to read them.
type grant struct {
	Stream    string `json:"stream"`
	Lease     uint64 `json:"lease"`
	Index     uint64 `json:"index"`
	NextIndex uint64 `json:"next_index"`
	Attempt   int    `json:"attempt"` // of the first message
	Crashes   int    `json:"crashes"` // of the first message
	KeyPrefix string `json:"key_prefix"`
	Offset    string `json:"offset"`
	UpToDate  bool   `json:"up_to_date"`
	Trimmed   bool   `json:"trimmed"`
	Error     string `json:"error"`
	Count     uint   `json:"messages"` // see decodeFetch
	messages  [][]byte

	Times [][2]int64 `json:"times"` // an index, and the append time of the messages from there on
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
// so deeply that package json would reject the response around it, which would stop all streams.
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
	if err := json.Unmarshal(append(envelope, body...), res); err != nil {
		return nil, err
	}
	for i := range res.Streams {
		n := min(res.Streams[i].Count, uint(len(messages)))
		res.Streams[i].messages, messages = messages[:n], messages[n:]
	}
	return res, nil
}
