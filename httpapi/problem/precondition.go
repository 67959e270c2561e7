package problem

import "net/http"

// UnsupportedPrecondition returns the detail of the error for a request with a condition, or "" if it has none. It is
// for everything but streams. A change that ignored its condition could destroy what the client has not seen.
func UnsupportedPrecondition(r *http.Request) string {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	needsResource := isRead || r.Method == http.MethodDelete || r.Method == http.MethodPatch
	for _, name := range [...]string{"If-Match", "If-None-Match", "Stream-Expected-Offset", "Stream-Incarnation"} {
		// These resources have no tag, so If-None-Match with tags is true. Caches add the header to reads on their own.
		// If-Match: * is true for a request that fails anyway without its resource.
		isAny := r.Header.Get(name) == "*"
		isTrue := name == "If-None-Match" && (isRead || !isAny) || name == "If-Match" && isAny && needsResource
		if len(r.Header[name]) > 0 && !isTrue {
			return name + " applies only to a single stream; nothing was changed; omit the header"
		}
	}
	return ""
}
