package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode"

	"mainstem/client"
	"mainstem/internal/bytesize"
	"mainstem/internal/durable"
	"mainstem/internal/textfile"
	"mainstem/node/settings"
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

	context string // name of the context from which the URLs come, or ""
}

// normalized checks s, and returns a copy in which each URL has a scheme. Errors name the source of the URLs.
func (s server) normalized(source string) (server, error) {
	if len(s.URLs) == 0 {
		return server{}, errNoURL
	}
	if len(s.URLs) > urlsMax {
		return server{}, fmt.Errorf("%s names %d nodes; use at most %d", source, len(s.URLs), urlsMax)
	}
	out := server{Token: tidyToken(s.Token), context: s.context}
	for _, address := range s.URLs {
		address = withScheme(strings.TrimSpace(address))
		if _, err := client.ParseBaseURL(address); err != nil {
			return server{}, fmt.Errorf("%s: %w", source, err)
		}
		out.URLs = append(out.URLs, address)
	}
	return out, checkToken(out.Token)
}

// withScheme returns a URL for HOST:PORT, and any URL unchanged.
func withScheme(address string) string {
	if address == "" || strings.Contains(address, "://") {
		return address
	}
	return "http://" + address
}

// tidyToken removes what an editor adds to a token in a file. A variable has it too after DS_TOKEN=$(cat file).
func tidyToken(token string) string { return strings.TrimSpace(string(textfile.Decode([]byte(token)))) }

// checkToken returns an error if a token is not valid in a header. The error does not contain the token.
func checkToken(token string) error {
	if len(token) > tokenBytesMax || strings.ContainsFunc(token, unicode.IsControl) {
		return fmt.Errorf("the token is invalid; use one line of at most %d bytes", tokenBytesMax)
	}
	if name := textfile.Unusual([]byte(token)); name != "" {
		return errors.New("the token contains " + name)
	}
	return nil
}

// contextFile holds the saved contexts of a user.
type contextFile struct {
	Current  string            `json:"current,omitempty"`
	Contexts map[string]server `json:"contexts"`

	path string // "" if the user has no home directory
}

// contextPath returns the path of the file, or "" if the user has no home directory.
func contextPath(environ []string) string {
	dir := cmp.Or(settings.Variable(environ, "XDG_CONFIG_HOME"),
		filepath.Join(settings.Variable(environ, "HOME"), ".config"))
	if !filepath.IsAbs(dir) { // The working directory must not select a server.
		return ""
	}
	return filepath.Join(dir, "mainstem", "contexts.json")
}

// lockContexts waits until no other command changes the contexts. Closing the result releases the lock.
func lockContexts(environ []string) (*os.File, error) {
	path := contextPath(environ)
	if path == "" {
		return nil, errors.New("there is no directory for contexts; set HOME or XDG_CONFIG_HOME to an absolute path")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", lock.Name(), err), lock.Close())
	}
	return lock, nil
}

// loadContexts reads the contexts. There are none if the file does not exist, or if the user cannot enter its
// directory, which is common for the user of a service.
func loadContexts(environ []string) (*contextFile, error) {
	f := &contextFile{path: contextPath(environ)}
	if f.path == "" {
		return f, nil
	}
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR):
		return f, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > contextFileBytesMax:
		return nil, fmt.Errorf("%s is not a file of at most %s; delete it, and save the contexts again",
			f.path, bytesize.Format(contextFileBytesMax))
	case info.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("other users can access the tokens in %s; run `chmod 600 %[1]s`", f.path)
	}
	content, err := textfile.Read(f.path)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(textfile.CheckJSON(content), json.Unmarshal(content, f)); err != nil {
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
	s, err := f.Contexts[name].normalized("urls")
	if err != nil {
		return server{}, fmt.Errorf("context %q in %s: %w", name, f.path, err)
	}
	s.context = name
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

// save replaces the file. Only its owner can read it. The caller must hold the lock of lockContexts.
func (f *contextFile) save() error {
	content, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	if len(content) >= contextFileBytesMax {
		return fmt.Errorf("the contexts need more than %s; remove some with `mainstem context delete`",
			bytesize.Format(contextFileBytesMax))
	}
	return durable.Replace(f.path, append(content, '\n'))
}
