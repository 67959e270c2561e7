package auth

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// The result is the same whether this server or an authorisation service checks the cookie.
func TestCookiesWriteOnlyFromTrustedOrigins(t *testing.T) {
	v := readVectors(t)
	local := jwtAuthenticator(t, v, func(c *JWTsConfig) { c.KeyPath, c.Cookie = write(t, "k.pem", v.PEM), "session" })
	requests := 0
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests++ }))
	defer service.Close()
	forward, err := NewForwardAuth(ForwardAuthConfig{URL: service.URL})
	if err != nil {
		t.Fatal(err)
	}
	good := v.Tokens["es256"]
	for kind, a := range map[string]*Authenticator{"JWT": local, "service": {ForwardAuth: forward}} {
		if err := a.TrustOrigin("https://app.example"); err != nil {
			t.Fatal(err)
		}
		for name, c := range map[string]struct {
			method, origin, site string
			header, query        string // further credentials
			rejected             bool
		}{
			"no browser":                 {},
			"own page":                   {origin: "https://streams.example", site: "same-origin"},
			"own page, old browser":      {origin: "https://streams.example"},
			"own page behind a proxy":    {origin: "https://public.example", site: "same-origin"},
			"own page without a referer": {origin: "null", site: "same-origin"},
			"address bar":                {site: "none"},
			"named page":                 {origin: "https://app.example", site: "cross-site"},
			"named page, old browser":    {origin: "https://app.example"},
			"other page":                 {origin: "https://evil.example", site: "cross-site", rejected: true},
			"other page, old browser":    {origin: "https://evil.example", rejected: true},
			"other page, no origin":      {site: "cross-site", rejected: true},
			"other page, deletes":        {method: "DELETE", origin: "https://evil.example", rejected: true},
			"other page, reads":          {method: "GET", origin: "https://evil.example", site: "cross-site"},
			"sibling domain":             {origin: "https://blog.example", site: "same-site", rejected: true},
			"other port":                 {origin: "https://streams.example:8443", rejected: true},
			"other scheme":               {origin: "http://app.example", rejected: true},
			"sandboxed page":             {origin: "null", site: "cross-site", rejected: true},
			"sandboxed page, old":        {origin: "null", rejected: true},
			"other page with a token":    {origin: "https://evil.example", site: "cross-site", header: "Bearer " + good},
			"other page with nonsense":   {origin: "https://evil.example", site: "cross-site", query: "token=nonsense", rejected: true},
		} {
			r := httptest.NewRequest(http.MethodPost, "https://streams.example/v1/stream/s", nil)
			if c.method != "" {
				r.Method = c.method
			}
			r.URL.RawQuery = c.query
			r.Header.Set("Cookie", "session="+good)
			for header, value := range map[string]string{"Origin": c.origin, "Sec-Fetch-Site": c.site, "Authorization": c.header} {
				if value != "" {
					r.Header.Set(header, value)
				}
			}
			before := requests
			principal, rejection := a.Authenticate(r)
			switch {
			case c.rejected && (rejection == nil || principal != nil || requests > before):
				t.Errorf("%s: %s: got %v, want a rejection without a request to the service", kind, name, principal)
			case c.rejected && c.query == "" && (rejection.Status != http.StatusForbidden || rejection.Reason != "FOREIGN_ORIGIN"):
				t.Errorf("%s: %s: got %d %s", kind, name, rejection.Status, rejection.Reason)
			case !c.rejected && rejection != nil:
				t.Errorf("%s: %s: got %v", kind, name, rejection)
			}
		}
	}
}
