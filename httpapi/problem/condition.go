package problem

import "net/http"

// UnsupportedCondition returns the detail of the error for a request with a condition, or "" if it has none. It is
// for everything but streams. A change that ignored its condition could destroy what the client has not seen.
func UnsupportedCondition(r *http.Request) string {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return ""
	}
	for _, name := range [...]string{
		"If-Match", "If-None-Match", "If-Unmodified-Since", "Stream-Expected-Offset", "Stream-Incarnation",
	} {
		if len(r.Header[name]) > 0 {
			return name + " applies only to a single stream; nothing was changed; omit the header"
		}
	}
	return ""
}
