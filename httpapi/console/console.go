package console

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"

	"mainstem/auth"
	"mainstem/docs"
	"mainstem/httpapi/problem"
)

// Path is the path of the console.
const Path = "/ui/"

// Console serves the console on one port.
type Console struct {
	NodeID, Version string
	BasePath        string // of the streams
	PublicURL       string // origin of a proxy in front of the node, or ""
	APIs            APIs
	Clients         *auth.Authenticator
	// Addresses returns the client addresses of this node and of the other members, as HOST:PORT.
	Addresses func() (own string, others []string)
}

// APIs are the APIs that a port serves.
type APIs struct {
	Streams bool `json:"streams"`
	Cluster bool `json:"cluster"`
}

// Serves reports whether a request is for the console. Only browsers get the redirect from the root.
func Serves(r *http.Request) bool {
	if r.URL.Path == "/" {
		return isRead(r) && strings.Contains(r.Header.Get("Accept"), "text/html")
	}
	return r.URL.Path == "/ui" || strings.HasPrefix(r.URL.Path, Path)
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// policy is the Content-Security-Policy of the page. Scripts and styles need a nonce, because 'self' would
// also permit the content of streams. Trusted Types disable innerHTML and similar functions.
const policy = "default-src 'none'; script-src 'nonce-%[1]s' 'strict-dynamic'; style-src 'nonce-%[1]s'; " +
	"img-src 'self'; connect-src 'self' %[2]s; worker-src 'none'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

var (
	//go:embed index.html
	index string
	//go:embed static
	static embed.FS
)

// contentTypes does not depend on the files of the operating system, unlike package mime.
var contentTypes = map[string]string{
	".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".md": "text/plain",
}

// ServeHTTP implements http.Handler for the requests that Serves accepts.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	name, isBelow := strings.CutPrefix(r.URL.Path, Path)
	switch {
	case !isRead(r):
		h.Set("Allow", "GET, HEAD")
		problem.Write(w, r, problem.Method.Text(
			"the console accepts only GET and HEAD"))
	case !isBelow:
		http.Redirect(w, r, Path, http.StatusFound)
	case name == "": // Other sites may link to the page.
		c.servePage(w, r)
	case isFromOtherSite(r), name == "session" && !c.isOwnOrigin(r):
		rejectOrigin(w, r)
	case name == "session":
		c.serveSession(w, r)
	case strings.HasPrefix(name, "runbooks/"): // A proxy for the console need not forward the manual.
		page, exists := docs.Read(name)
		serveFile(w, r, name, []byte(page), exists)
	default:
		content, err := static.ReadFile("static/" + name)
		serveFile(w, r, "static/"+name, content, err == nil)
	}
}

func (c *Console) servePage(w http.ResponseWriter, r *http.Request) {
	h, nonce := w.Header(), rand.Text()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", fmt.Sprintf(policy, nonce, strings.Join(c.otherNodes(r), " ")))
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	fmt.Fprint(w, strings.ReplaceAll(index, "NONCE", nonce))
}

func serveFile(w http.ResponseWriter, r *http.Request, name string, content []byte, exists bool) {
	if !exists {
		problem.Write(w, r, problem.NoRoute.Text("the console has no such file; open "+Path))
		return
	}
	w.Header().Set("Content-Type", contentTypes[path.Ext(name)]+"; charset=utf-8")
	w.Header().Add("Vary", "Accept-Encoding")
	if compressed, ok := compressedFiles()[name]; ok && AcceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		content = compressed
	}
	_, _ = w.Write(content) // an error means that the client has disconnected
}

// AcceptsGzip recognises the header of browsers. A client that gives gzip a weight gets the plain file.
func AcceptsGzip(r *http.Request) bool { return gzipForm.MatchString(r.Header.Get("Accept-Encoding")) }

var gzipForm = regexp.MustCompile(`(^|,) *gzip *(,|$)`)

// Look returns the style sheet and the logo of the console, which the manual shares.
func Look() (style, logo string) {
	// Embedded files do not fail.
	css, _ := static.ReadFile("static/style.css")
	svg, _ := static.ReadFile("static/logo.svg")
	return string(css), string(svg)
}

// compressedFiles returns the static files with gzip, which have a third of the size.
var compressedFiles = sync.OnceValue(func() map[string][]byte {
	files, w := map[string][]byte{}, gzip.NewWriter(nil)
	// Embedded files and a buffer do not fail.
	_ = fs.WalkDir(static, ".", func(name string, _ fs.DirEntry, _ error) error {
		if content, err := static.ReadFile(name); err == nil {
			var b bytes.Buffer
			w.Reset(&b)
			_, _ = w.Write(content)
			_ = w.Close()
			files[name] = b.Bytes()
		}
		return nil
	})
	return files
})
