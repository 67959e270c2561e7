package cli

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mainstem/adminapi/wire"
	"mainstem/settings"
)

const (
	streamURLVariable  = "STREAM_URL"
	streamAuthVariable = "STREAM_AUTH"

	defaultNodeURL   = "http://127.0.0.1:4437"
	streamPath       = "/v1/stream"
	defaultStreamURL = defaultNodeURL + streamPath

	dialTimeout = 5 * time.Second
)

// target holds the flags that select a server and a token. All commands that use a server have them (ADR 73).
type target struct {
	urls           []string // nil without --url
	token, context string

	environ          []string
	envURL, envToken string
	defaultURL       string // "" if the user must select a server
}

// newStreamTarget returns the target of a command that uses streams.
func newStreamTarget(environ []string) *target {
	return &target{environ: environ, defaultURL: defaultNodeURL,
		envURL:   firstVariable(environ, streamURLVariable, settings.URLName),
		envToken: firstVariable(environ, streamAuthVariable, settings.TokenName)}
}

// newAdminTarget returns the target of a command that uses the endpoints for operators.
func newAdminTarget(environ []string) *target {
	return &target{environ: environ, defaultURL: defaultNodeURL,
		envURL:   firstVariable(environ, settings.URLName),
		envToken: firstVariable(environ, wire.TokenVariable, settings.TokenName)}
}

// firstVariable returns the first value of the variables that is not empty.
func firstVariable(environ []string, names ...string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, settings.Variable(environ, name))
	}
	return value
}

func (t *target) addFlags(f *pflag.FlagSet) {
	usage := "`URLS` of one or more nodes, separated by commas (" + settings.URLName + ")"
	if t.defaultURL != "" {
		usage += " (default " + t.defaultURL + ")"
	}
	f.StringSliceVar(&t.urls, "url", nil, usage)
	f.StringVar(&t.token, "token", "", "API key, JWT or admin `TOKEN` ("+settings.TokenName+")")
	f.StringVar(&t.context, "context", "", "`NAME` of a saved context with URLs and a token ("+settings.ContextName+")")
}

// addFlagAlias adds another name for a flag.
func addFlagAlias(f *pflag.FlagSet, name, alias string) {
	flag := f.Lookup(name)
	flag.Usage += "; also --" + alias
	f.AddFlag(&pflag.Flag{Name: alias, Value: flag.Value, Hidden: true})
}

// resolve returns at least one URL, and the token. The sources are, in this order: --url and --token, --context,
// the variables, and the current context. The token of a context applies only to the URLs of this context.
func (t *target) resolve() (server, error) {
	saved, err := selectedContext(t.environ, t.context)
	if err != nil {
		return server{}, err
	}
	var s server
	switch {
	case t.urls != nil:
		s.URLs = t.urls
	case t.envURL != "" && t.context == "":
		s.URLs = strings.Split(t.envURL, ",")
	case saved.URLs != nil:
		s.URLs = saved.URLs
	case t.defaultURL != "":
		s.URLs = []string{t.defaultURL}
	}
	if s, err = s.normalized(); err != nil {
		return server{}, err
	}
	for _, address := range s.URLs {
		if !slices.ContainsFunc(saved.URLs, func(own string) bool { return nodeURL(own) == nodeURL(address) }) {
			saved.Token = ""
		}
	}
	s.Token = cmp.Or(t.token, t.envToken, saved.Token)
	if t.context != "" {
		s.Token = cmp.Or(t.token, saved.Token, t.envToken)
	}
	return s, checkToken(s.Token)
}

// nodeURL returns a URL without the default path of the streams.
func nodeURL(address string) string {
	return strings.TrimSuffix(strings.TrimRight(address, "/"), streamPath)
}

// withStreamPath adds the default path of the streams to a URL without a path, so that the URL of a node
// is sufficient. A URL with the path / remains unchanged.
func withStreamPath(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Path != "" {
		return address
	}
	return u.JoinPath(streamPath).String()
}

// mapURLs returns the result of convert for each URL.
func mapURLs(urls []string, convert func(string) string) (out []string) {
	for _, address := range urls {
		out = append(out, convert(address))
	}
	return out
}

// authorization returns the value of the Authorization header. A key without a scheme is a bearer
// token.
func authorization(token string) string {
	if token == "" || strings.Contains(token, " ") {
		return token
	}
	return "Bearer " + token
}

// reachableFirst rotates the URLs so that the first one accepts connections. If none does, it returns the errors
// of all.
func reachableFirst(ctx context.Context, urls []string) ([]string, error) {
	var errs []error
	for i, address := range urls {
		err := checkServer(ctx, address)
		if err == nil {
			return slices.Concat(urls[i:], urls[:i]), nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 1 {
		return nil, errs[0]
	}
	return nil, errors.Join(errs...)
}

// checkServer returns an error if no connection to a server is possible. It does not check a server
// behind a proxy.
func checkServer(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, address, nil)
	if err != nil {
		return err
	}
	if proxy, err := http.ProxyFromEnvironment(req); proxy != nil || err != nil {
		return err
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", hostPort(req.URL))
	if err != nil {
		return explainConnectionError(err, req.URL)
	}
	return conn.Close()
}

func hostPort(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = u.Scheme // net.Dial accepts the names http and https
	}
	return net.JoinHostPort(u.Hostname(), port)
}
