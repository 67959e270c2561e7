package attempts

import (
	"net/http"
	"net/url"
	"strings"

	"mainstem/auth"
	"mainstem/internal/conditions"
	"mainstem/internal/cors"
)

const (
	allowOrigin = "Access-Control-Allow-Origin"
	addOrigin   = "if the site is yours, add its origin to http.cors_origins"
	// originBytesMax has room for the longest host name. The time to check a name grows with the square of its length.
	originBytesMax = 300
)

var (
	pageRefused = reason{cause: "pages of this origin are refused (403 FOREIGN_ORIGIN)", fix: addOrigin}
	notListed   = reason{cause: "http.cors_origins lacks the origin, so browsers block the requests", fix: addOrigin}
)

// Read counts a successful read with the header Origin if http.cors_origins is a list that lacks the origin. With *, the node
// cannot know what a browser does: a proxy can replace the header for a page that sends cookies.
func (o *Observer) Read(r *http.Request, p *auth.Principal, response http.Header) {
	_, host, _ := strings.Cut(r.Header.Get("Origin"), "://")
	if response.Get(allowOrigin) == "" && host != r.Host && r.Header.Get("Sec-Fetch-Site") != "same-origin" {
		o.refusedOrigin(r, p, notListed)
	}
}

// Preflight counts a preflight after which a browser does not send its request. requested is its header
// Access-Control-Request-Headers before any change.
func (o *Observer) Preflight(r *http.Request, requested string, response http.Header) {
	if o == nil || r.Header["Access-Control-Request-Method"] == nil {
		return
	}
	switch {
	case response.Get("Allow") == "" && o.isOfProtocol(r):
		o.refusedOrigin(r, nil, reason{cause: "their preflights have a path, a host or a port that serves no streams",
			fix: "correct the URL in the page, or the path that its proxy forwards"})
	case response.Get("Allow") == "":
	case response.Get(allowOrigin) == "":
		o.refusedOrigin(r, nil, notListed)
	default:
		allowed := map[string]bool{}
		for name := range strings.SplitSeq(strings.ToLower(response.Get("Access-Control-Allow-Headers")), ", ") {
			allowed[name] = true
		}
		for name := range strings.SplitSeq(strings.ToLower(requested), ",") {
			if name = strings.TrimSpace(name); name != "" && !allowed[name] {
				o.refusedOrigin(r, nil, reason{cause: "their preflights ask for the header " + quote(name) + ", which pages may not send",
					fix: "remove this header from the requests of the page"})
				return
			}
		}
	}
}

// refusedOrigin counts the failure of a page. Only a restart can permit an origin, so no success ends its streak.
func (o *Observer) refusedOrigin(r *http.Request, p *auth.Principal, why reason) {
	origin := r.Header.Get("Origin")
	f := o.ofAddress(r.RemoteAddr, why)
	f.SeverityOfMany = conditions.Advice
	switch {
	case !isOrigin(origin):
		return
	case p != nil:
		f = ofPrincipal(p, r, why)
		if why == notListed { // A proxy can add the missing header.
			f.Severity, f.SeverityOfMany = conditions.Advice, conditions.Advice
		}
	case r.Method != http.MethodOptions && o.Clients != nil && o.Clients.ForwardAuth == nil:
		return // The request would also fail from a trusted origin.
	}
	if origin == "null" && why.fix == addOrigin { // No list can contain it.
		f.Fix = "if the page is yours, serve it over HTTP instead of opening its file, and not in a sandboxed frame"
	}
	f.Who, f.Owner, f.Secret, f.IsClaim = "from the origin "+quote(origin), "", "", true
	o.Monitor.CountFailure(f)
}

// isOrigin is false for the URLs of pages, which can contain secrets. The origin of a file or of a sandbox is null.
func isOrigin(text string) bool {
	if len(text) > originBytesMax {
		return false
	}
	u, err := url.Parse(text)
	return text == "null" || err == nil && u.Host != "" && u.Scheme+"://"+u.Host == text && cors.Warning(text) == ""
}
