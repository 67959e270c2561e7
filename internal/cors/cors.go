// Package cors decides which web pages of other origins may use a server, and sets the headers that
// tell the browser.
package cors

import (
	"fmt"
	"iter"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/idna"
)

// RequestHeaders is the header in which a preflight lists the headers that the page wants to send.
const RequestHeaders = "Access-Control-Request-Headers"

// Local is the entry for all pages on the visitor's own machine, with any scheme and port.
const Local = "localhost"

var (
	valAny        = []string{"*"}
	valTrue       = []string{"true"}
	valVaryOrigin = []string{"Origin"}
	defaultPorts  = map[string]uint64{"http": 80, "https": 443}
)

// Origins are the origins whose pages may send requests. The zero value permits none.
type Origins struct {
	all    bool     // the list contains *
	local  bool     // the list contains Local
	listed []string // as browsers write them, and as they were given; a host can begin with "*."
}

// New returns the origins of a list, and the server's public URL, which may be "". It ignores the entries that Add rejects.
func New(list []string, publicURL string) (o Origins) {
	for _, entry := range list {
		_ = o.Add(entry) // The settings report invalid entries.
	}
	if !o.all {
		_ = o.Add(publicURL)
	}
	return o
}

// Add permits an origin: scheme://host, scheme://*.domain for all hosts below a domain, Local, or * for all pages.
// A host can have a port. An entry of this form with an unusable host or port matches nothing, and Warning describes it.
func (o *Origins) Add(entry string) error {
	switch entry {
	case "*":
		o.all = true
		return nil
	case Local:
		o.local = true
		return nil
	}
	u, err := parse(entry)
	if err != nil {
		return err
	}
	if origin, problem := canonical(u); problem == "" {
		// Browsers keep the spelling of a host in schemes of their own, such as safari-web-extension.
		o.listed = append(o.listed, slices.Compact([]string{origin, u.Scheme + "://" + u.Host})...)
	}
	return nil
}

// Warning returns why an entry that Add accepts matches no page, or "".
func Warning(entry string) string {
	if u, err := parse(entry); err == nil {
		if _, problem := canonical(u); problem != "" {
			return fmt.Sprintf("%q matches no page: %s", entry, problem)
		}
	}
	return ""
}

// Lists reports whether an entry other than * and Local matches the origin of a request. Only such pages may use
// cookies.
func (o Origins) Lists(r *http.Request) bool {
	origin := r.Header["Origin"]
	return len(origin) == 1 && o.lists(origin[0])
}

// Admits reports whether a request comes from a permitted page, from a page of the server itself, or from no page.
// The headers of Allow are not enough: a browser sends a simple request without a preflight, and lets each page show
// an image or run a script of another origin.
func (o Origins) Admits(r *http.Request) bool {
	origin, site := r.Header["Origin"], r.Header["Sec-Fetch-Site"]
	switch {
	case o.all, origin == nil && site == nil, slices.Contains(site, "same-origin"), slices.Contains(site, "none"):
		return true
	case origin == nil: // a link, or a tag such as img
		return r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate" || o.PermitsReferrer(r)
	}
	_, host, _ := strings.Cut(origin[0], "://")
	// Browsers send Sec-Fetch-Site only with HTTPS and to localhost.
	return len(origin) == 1 && (site == nil && host != "" && host == r.Host || o.permits(origin[0]))
}

// PermitsReferrer reports whether the page in the header Referer is permitted. A page can omit this header, but cannot
// forge it.
func (o Origins) PermitsReferrer(r *http.Request) bool {
	if o.all || r.Header["Referer"] == nil {
		return o.all
	}
	page, err := url.Parse(r.Referer())
	return err == nil && o.permits(page.Scheme+"://"+page.Host)
}

// Allow sets the headers that let the page of a request read the response. It returns false if the page
// may not.
func (o Origins) Allow(h http.Header, r *http.Request) bool {
	if len(o.listed) > 0 || o.local && !o.all {
		h["Vary"] = valVaryOrigin
	}
	switch {
	case o.Lists(r):
		h["Access-Control-Allow-Origin"] = r.Header["Origin"][:1]
		h["Access-Control-Allow-Credentials"] = valTrue
	case o.all:
		h["Access-Control-Allow-Origin"] = valAny
	case o.local && isLocal(r.Header.Get("Origin")):
		h["Access-Control-Allow-Origin"] = r.Header["Origin"][:1]
	default:
		return false
	}
	return true
}

// Preflight completes the response to a preflight, which has an effect only if Allow has accepted it. It permits the given headers,
// and all that the page asks for: libraries for tracing and authorisation services define their own. Browsers
// do not accept * for a request with cookies, and * never includes Authorization.
func Preflight(h http.Header, r *http.Request, methods, headers string) {
	names := []string{headers}
	for name := range Requested(r.Header) {
		if name = strings.TrimSpace(name); name != "*" && httpguts.ValidHeaderFieldName(name) {
			names = append(names, name)
		}
	}
	h.Set("Access-Control-Allow-Methods", methods)
	h.Set("Access-Control-Allow-Headers", strings.Join(names, ", "))
	h.Set("Vary", "Origin, "+RequestHeaders)
}

// Requested returns the names of the headers that a preflight asks for. It ignores a list that is far longer than that of any page.
func Requested(h http.Header) iter.Seq[string] {
	const bytesMax = 4 << 10
	list := h.Get(RequestHeaders)
	if len(list) > bytesMax {
		list = ""
	}
	return strings.SplitSeq(list, ",")
}

func (o Origins) permits(origin string) bool { return o.lists(origin) || o.local && isLocal(origin) }

func (o Origins) lists(origin string) bool {
	return slices.ContainsFunc(o.listed, func(entry string) bool {
		scheme, domain, isWildcard := strings.Cut(entry, "*")
		if !isWildcard {
			return entry == origin
		}
		host, hasScheme := strings.CutPrefix(origin, scheme)
		sub, hasDomain := strings.CutSuffix(host, domain)
		return hasScheme && hasDomain && sub != "" && !strings.ContainsAny(sub, "/:@ ,?#")
	})
}

// isLocal reports whether the host of an origin is a loopback address, or a name that browsers resolve to one.
func isLocal(origin string) bool {
	if origin == "" {
		return false
	}
	u, err := parse(origin)
	if err != nil {
		return false
	}
	addr, _ := netip.ParseAddr(u.Hostname()) // The address of a name is not loopback.
	return addr.IsLoopback() || strings.HasSuffix("."+u.Hostname(), ".localhost")
}

func parse(entry string) (*url.URL, error) {
	u, err := url.Parse(entry)
	if err != nil || u.Scheme == "" || u.Host == "" ||
		!strings.EqualFold(u.Scheme+"://"+u.Host, strings.TrimSuffix(entry, "/")) {
		return nil, fmt.Errorf("%q is not an origin; write scheme://host, scheme://*.domain, localhost, or *", entry)
	}
	return u, nil
}

// canonical returns an origin as browsers write it: in lower-case ASCII, and without a default port.
//
// A wildcard stands only for whole labels. On a shared domain, anybody can register a host that matches app-*.
func canonical(u *url.URL) (origin, problem string) {
	host, isWildcard := strings.CutPrefix(strings.ToLower(u.Hostname()), "*.")
	if strings.Contains(host, "*") || isWildcard && !strings.Contains(strings.Trim(host, "."), ".") && host != "localhost" {
		return "", "* can only stand for all hosts below a domain, as in https://*.example.com; list the origins"
	}
	if addr, err := netip.ParseAddr(host); err == nil && addr.Is6() {
		host = "[" + addr.String() + "]"
	} else if host, err = idna.ToASCII(host); err != nil || host == "" {
		return "", "it has no valid host name"
	}
	if isWildcard {
		host = "*." + host
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil {
			return "", "a port must be below 65536"
		}
		if port != defaultPorts[u.Scheme] {
			host += ":" + strconv.FormatUint(port, 10)
		}
	}
	return u.Scheme + "://" + host, ""
}
