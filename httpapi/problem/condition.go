package problem

import "net/http"

// UnsupportedCondition returns the detail of the error for a request with a condition, or "" if it has none. It is
// for everything but streams. A change that ignored its condition could destroy what the client has not seen.
func UnsupportedCondition(r *http.Request) string {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	for _, name := range [...]string{
		"If-Match", "If-None-Match", "If-Unmodified-Since", "Stream-Expected-Offset", "Stream-Incarnation",
	} {
		// These resources exist and have neither a tag nor a date. Caches add such headers to reads on their own.
		isTrue := isRead && (name == "If-None-Match" || name == "If-Unmodified-Since" ||
			name == "If-Match" && r.Header.Get(name) == "*")
		if len(r.Header[name]) > 0 && !isTrue {
			return name + " applies only to a single stream; nothing was changed; omit the header"
		}
	}
	return ""
}
