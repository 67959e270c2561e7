package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"strings"
)

// Labels are a stream's key-value metadata, such as a title. They are encoded as a query string, such as
// "state=running&title=Caf%C3%A9", so that Info and the option structs stay comparable. In JSON, they are an
// object.
//
// When you write labels, an empty value removes its key, and keys that you omit are unchanged. Servers other than
// Mainstem ignore them.
type Labels string

// The values of Info.CloseReason.
const (
	// ClosedByRequest means that the writer has finished, or that another client has stopped it.
	ClosedByRequest = "request"
	// ClosedByLease means that the writer did not finish, because its lease expired or it reported a failure.
	// Info.CloseCause says which.
	ClosedByLease = "lease_expired"
)

// LabelsOf encodes keys and values. Equal maps have equal results.
func LabelsOf(values map[string]string) Labels {
	query := url.Values{}
	for key, value := range values {
		query.Set(key, value)
	}
	return Labels(strings.ReplaceAll(query.Encode(), "+", "%20")) // as in the responses of the server
}

// Map returns the keys and values. It omits a pair with an invalid escape.
func (l Labels) Map() map[string]string {
	query, _ := url.ParseQuery(strings.ReplaceAll(string(l), ";", "%3B"))
	values := make(map[string]string, len(query))
	for key := range query {
		values[key] = query.Get(key)
	}
	return values
}

// Get returns the value of a key, or "" if there is none.
func (l Labels) Get(key string) string { return l.Map()[key] }

// MarshalJSON returns an object.
func (l Labels) MarshalJSON() ([]byte, error) { return json.Marshal(l.Map()) }

// UnmarshalJSON accepts an object whose values are strings.
func (l *Labels) UnmarshalJSON(text []byte) error {
	var values map[string]string
	err := json.Unmarshal(text, &values)
	*l = LabelsOf(values)
	return err
}

// SetLabels changes a stream's labels, even if it is closed, and renews its TTL. The result includes the stream's
// tail. Only Mainstem supports it.
func (c *Client) SetLabels(ctx context.Context, name string, change Labels) (Info, error) {
	if change == "" {
		return Info{}, errors.New("the change has no labels; to remove one, give it an empty value")
	}
	return c.patch(ctx, name, http.Header{"Stream-Labels": {string(change)}})
}

// ListLabeled is like List, but yields only the streams that match all filters. For example, "state=running"
// requires that value, and "title" accepts any value. Do not escape the filters.
func (c *Client) ListLabeled(ctx context.Context, prefix string, pageSize int, filters ...string) iter.Seq2[Info, error] {
	return c.list(ctx, prefix, pageSize, filters)
}
