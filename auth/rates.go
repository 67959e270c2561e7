package auth

import (
	"fmt"

	"mainstem/internal/bytesize"
)

// The highest rates that a setting, a key or a grant can state.
const (
	RequestsPerSecondMax = 10_000_000
	BytesPerSecondMax    = 1 << 40
)

// Rates replace the default rate limits of a node for one client. A rate of 0 keeps the default.
type Rates struct {
	RequestsPerSecond int
	BytesPerSecond    int64
}

// ParseRates parses the rates of an API key; nil keeps the default. It refuses 0, which an operator can mean as no limit or as
// no access.
func ParseRates(requests *int, bytes *string) (r Rates, err error) {
	const remedy = "omit it for the node's default, use a high rate to exempt the client, or remove its key to block it"
	if requests != nil {
		r.RequestsPerSecond = *requests
		if *requests < 1 || *requests > RequestsPerSecondMax {
			return r, fmt.Errorf("requests_per_second is not between 1 and %d; %s", RequestsPerSecondMax, remedy)
		}
	}
	if bytes != nil {
		r.BytesPerSecond, err = bytesize.Parse(*bytes)
		if err != nil {
			return r, fmt.Errorf("bytes_per_second: %w", err)
		}
		if r.BytesPerSecond < 1 || r.BytesPerSecond > BytesPerSecondMax {
			return r, fmt.Errorf("bytes_per_second is not between 1 and %s; %s", bytesize.Format(BytesPerSecondMax), remedy)
		}
	}
	return r, nil
}

// highest returns the higher of each rate. Like their permissions, the rates of several grants never reduce each other.
func (r Rates) highest(other Rates) Rates {
	return Rates{max(r.RequestsPerSecond, other.RequestsPerSecond), max(r.BytesPerSecond, other.BytesPerSecond)}
}

// digest is "" without rates, so that a node of 0.8.0 computes the same checksum for the same keys.
func (r Rates) digest() string {
	if r == (Rates{}) {
		return ""
	}
	return fmt.Sprint(r)
}
