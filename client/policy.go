package client

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// UpdateOptions describes a change of the lifetime and the retention of a stream. A nil field keeps its
// value, and a pointer to zero removes it. Durations are whole seconds.
type UpdateOptions struct {
	// TTL or ExpiresAt replaces the whole lifetime, including TTLAfterClose.
	TTL           *time.Duration
	ExpiresAt     *time.Time
	TTLAfterClose *time.Duration

	RetentionAge   *time.Duration
	RetentionBytes *int64
}

// Update changes the lifetime or the retention of a stream, and renews its TTL. The result has the tail of the
// stream. Other servers than Mainstem do not support it.
func (c *Client) Update(ctx context.Context, name string, options UpdateOptions) (Info, error) {
	h := http.Header{}
	set := func(header, value string, remove bool) {
		if remove {
			value = "none"
		}
		h.Set(header, value)
	}
	for header, d := range map[string]*time.Duration{
		"Stream-TTL": options.TTL, "Stream-TTL-After-Close": options.TTLAfterClose, "Stream-Retention-Age": options.RetentionAge,
	} {
		if d == nil {
			continue
		}
		if err := checkSeconds(header, *d); err != nil {
			return Info{}, err
		}
		set(header, seconds(*d), *d == 0)
	}
	if at := options.ExpiresAt; at != nil {
		set("Stream-Expires-At", at.Format(time.RFC3339Nano), at.IsZero())
	}
	if n := options.RetentionBytes; n != nil {
		set("Stream-Retention-Bytes", strconv.FormatInt(*n, 10), *n == 0)
	}
	if len(h) == 0 {
		return Info{}, errors.New("the update changes nothing; set a lifetime or a retention")
	}
	return c.patch(ctx, name, h)
}
