package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mainstem/client"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
)

const (
	streamURLVariable  = "STREAM_URL"
	streamAuthVariable = "STREAM_AUTH"

	defaultNodeURL   = "http://127.0.0.1:4437"
	streamPath       = "/v1/stream"
	defaultStreamURL = defaultNodeURL + streamPath

	// failoverTimeout limits the check of a node if there is a further one.
	failoverTimeout = 3 * time.Second
)

// target holds the flags that select a server and a token. All commands that use a server have them.
type target struct {
	urls           []string // nil without --url
	token, context string

	environ          []string
	envURL, envToken string
	envTokenURL      string // the URLs to which envToken belongs; "" for all
	defaultURL       string // "" if the user must select a server
}

// newStreamTarget returns the target of a command that uses streams.
func newStreamTarget(environ []string) *target {
	t := &target{environ: environ, defaultURL: defaultNodeURL,
		envURL:      firstVariable(environ, streamURLVariable, settings.URLName),
		envTokenURL: firstVariable(environ, settings.URLName),
		envToken:    firstVariable(environ, settings.TokenName)}
	if token := firstVariable(environ, streamAuthVariable); token != "" {
		t.envToken, t.envTokenURL = token, t.envURL
	}
	return t
}

// newAdminTarget returns the target of a command that uses the endpoints for operators.
func newAdminTarget(environ []string) *target {
	return &target{environ: environ, defaultURL: defaultNodeURL,
		envURL:      firstVariable(environ, settings.URLName),
		envTokenURL: firstVariable(environ, settings.URLName),
		envToken:    firstVariable(environ, wire.TokenVariable, settings.TokenName)}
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

// resolve returns at least one URL, and the token. It uses the first source that has a value:
//
//	URLs:  --url, --context, URL variables, DS_CONTEXT, current context, default
//	token: --token, --context, token variables, DS_CONTEXT, current context
//
// The token of a context applies only to the URLs of this context. If a token variable has a URL variable, the
// token applies only to these URLs and to --url.
func (t *target) resolve() (s server, err error) {
	var saved server
	if t.urls == nil || t.token == "" || t.context != "" {
		if saved, err = selectedContext(t.environ, t.context); err != nil {
			return server{}, err
		}
	}
	source := "--url"
	switch {
	case t.urls != nil:
		s.URLs = t.urls
	case t.envURL != "" && t.context == "":
		s.URLs, source = strings.Split(t.envURL, ","), settings.URLName
		if t.envURL != firstVariable(t.environ, source) {
			source = streamURLVariable
		}
	case saved.URLs != nil:
		s = saved
	case t.defaultURL != "":
		s.URLs = []string{t.defaultURL}
	}
	if s, err = s.normalized(source); err != nil {
		return server{}, err
	}
	envToken := t.envToken
	if t.envTokenURL != "" && t.urls == nil {
		envToken = server{URLs: strings.Split(t.envTokenURL, ","), Token: envToken}.tokenFor(s.URLs)
	}
	s.Token = cmp.Or(t.token, envToken, saved.tokenFor(s.URLs))
	if t.context != "" {
		s.Token = cmp.Or(t.token, saved.tokenFor(s.URLs), envToken)
	}
	s.Token = tidyToken(s.Token)
	return s, checkToken(s.Token)
}

// tokenFor returns the token of s if all URLs belong to s, and otherwise "".
func (s server) tokenFor(urls []string) string {
	own := mapURLs(s.URLs, func(address string) string { return nodeURL(withScheme(strings.TrimSpace(address))) })
	for _, address := range urls {
		if !slices.Contains(own, nodeURL(address)) {
			return ""
		}
	}
	return s.Token
}

// nodeURL returns a URL without the default path of the streams, or its plural alias.
func nodeURL(address string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.TrimRight(address, "/"), streamPath+"s"), streamPath)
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

// reachableFirst rotates the URLs so that the first one responds. If none does, it returns the errors of all.
// contextName is the source of the URLs, or "".
func reachableFirst(ctx context.Context, urls []string, contextName string) ([]string, error) {
	var errs []error
	for i, address := range urls {
		timeout := failoverTimeout
		if i == len(urls)-1 {
			timeout = nodeTimeout
		}
		limited, cancel := context.WithTimeout(ctx, timeout)
		err := checkServer(limited, address)
		cancel()
		if err == nil {
			return slices.Concat(urls[i:], urls[:i]), nil
		}
		errs = append(errs, explainContext(err, contextName))
	}
	if len(errs) == 1 {
		return nil, errs[0]
	}
	return nil, errors.Join(errs...)
}

// checkServer returns an error if a server is unreachable, hangs, or needs https. It leaves other failures to
// the first real request, and does not check a server behind a proxy.
func checkServer(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, address, nil)
	if err != nil {
		return err
	}
	if proxy, err := http.ProxyFromEnvironment(req); proxy != nil || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives, transport.TLSHandshakeTimeout = true, nodeTimeout+time.Second // ctx ends first
	switch err := client.Probe(ctx, transport, req.URL); {
	case errors.As(err, new(*client.Error)):
		return fmt.Errorf("%s: %w", req.URL.Host, err)
	case ctx.Err() != nil || isDialError(err):
		return explainConnectionError(err, req.URL)
	}
	return nil
}
