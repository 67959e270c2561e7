package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode"

	"mainstem/internal/atomicfile"
	"mainstem/settings"
)

const (
	urlsMax             = 64
	tokenBytesMax       = 16 << 10
	contextFileBytesMax = 1 << 20
)

var errNoURL = errors.New("--url is empty; name a node, such as " + defaultNodeURL)

// server holds the URLs of the nodes of one cluster, and the token for them. A context is a server with a name.
type server struct {
	URLs  []string `json:"urls"`
	Token string   `json:"token,omitempty"`
}

// normalized checks s, and returns a copy in which each URL has a scheme.
func (s server) normalized() (server, error) {
	if len(s.URLs) == 0 {
		return server{}, errNoURL
	}
	if len(s.URLs) > urlsMax {
		return server{}, fmt.Errorf("--url names %d nodes; use at most %d", len(s.URLs), urlsMax)
	}
	out := server{Token: s.Token}
	for _, address := range s.URLs {
		address = withScheme(strings.TrimSpace(address))
		u, err := url.Parse(address)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
			strings.ContainsAny(address, "?#") {
			return server{}, fmt.Errorf("--url: %q is not a base URL; use a URL such as %s", address, defaultNodeURL)
		}
		out.URLs = append(out.URLs, address)
	}
	return out, checkToken(s.Token)
}

// withScheme returns a URL for HOST:PORT, and any URL unchanged.
func withScheme(address string) string {
	if address == "" || strings.Contains(address, "://") {
		return address
	}
	return "http://" + address
}

// checkToken returns an error if a token is not valid in a header. The error does not contain the token.
func checkToken(token string) error {
	if len(token) > tokenBytesMax || strings.ContainsFunc(token, unicode.IsControl) {
		return fmt.Errorf("the token is invalid; use one line of at most %d bytes", tokenBytesMax)
	}
	return nil
}

// contextFile holds the saved contexts of a user.
type contextFile struct {
	Current  string            `json:"current,omitempty"`
	Contexts map[string]server `json:"contexts"`

	path string // "" if the user has no home directory
}

// loadContexts reads the contexts. There are none if the file does not exist, or if the user cannot enter its
// directory, which is common for the user of a service.
func loadContexts(environ []string) (*contextFile, error) {
	dir := cmp.Or(settings.Variable(environ, "XDG_CONFIG_HOME"),
		filepath.Join(settings.Variable(environ, "HOME"), ".config"))
	if !filepath.IsAbs(dir) { // The working directory must not select a server.
		return &contextFile{}, nil
	}
	f := &contextFile{path: filepath.Join(dir, "mainstem", "contexts.json")}
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR):
		return f, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > contextFileBytesMax:
		return nil, fmt.Errorf("%s is not a file of at most %s; delete it, and save the contexts again",
			f.path, settings.FormatSize(contextFileBytesMax))
	case info.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("other users can access the tokens in %s; run `chmod 600 %[1]s`", f.path)
	}
	content, err := os.ReadFile(f.path)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, f); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w; correct or delete the file", f.path, err)
	}
	return f, nil
}

// selectedContext returns the named context, or the current one if name is "". Without a current context, it
// returns the zero value.
func selectedContext(environ []string, name string) (server, error) {
	f, err := loadContexts(environ)
	if err != nil {
		return server{}, err
	}
	if name = cmp.Or(name, f.currentName(environ)); name == "" {
		return server{}, nil
	}
	if err := f.require(name); err != nil {
		return server{}, err
	}
	s, err := f.Contexts[name].normalized()
	if err != nil {
		return server{}, fmt.Errorf("context %q in %s: %w", name, f.path, err)
	}
	return s, nil
}

func (f *contextFile) currentName(environ []string) string {
	return cmp.Or(settings.Variable(environ, settings.ContextName), f.Current)
}

// require returns an error if a context does not exist.
func (f *contextFile) require(name string) error {
	if _, ok := f.Contexts[name]; !ok {
		return fmt.Errorf("there is no context %q; `mainstem context list` shows the saved contexts", name)
	}
	return nil
}

// save replaces the file. Only its owner can read it.
func (f *contextFile) save() error {
	if f.path == "" {
		return errors.New("there is no directory for contexts; set HOME or XDG_CONFIG_HOME to an absolute path")
	}
	content, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	if len(content) >= contextFileBytesMax {
		return fmt.Errorf("the contexts need more than %s; remove some with `mainstem context delete`",
			settings.FormatSize(contextFileBytesMax))
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(f.path, append(content, '\n'))
}
