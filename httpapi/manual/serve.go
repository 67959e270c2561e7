package manual

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"

	"mainstem"
	"mainstem/docs"
	"mainstem/httpapi/console"
	"mainstem/httpapi/problem"
)

// contentTypes has the files that are not plain text. The HTML of an example is text, so that it does not run.
var contentTypes = map[string]string{".svg": "image/svg+xml", ".json": "application/json"}

const (
	missingPage = "# No such page\n\nThe manual has no page at this address. Use the search or the list of pages.\n"
	// missingNameMax limits the size of that page, each of whose links grows with the depth of its path.
	missingNameMax = 200
)

// Serves reports whether a path belongs to the manual.
func Serves(path string) bool {
	const root = "/" + folder
	return path == "/"+llmsIndex || path == "/"+llmsFull || path == root[:len(root)-1] || strings.HasPrefix(path, root)
}

// Serve serves the paths that Serves accepts. Browsers get a page as HTML, and other clients as Markdown.
// It needs no credential, because each release contains the same files.
func Serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-cache")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Vary", "Accept")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	name, site := strings.TrimPrefix(r.URL.Path, "/"), servedSite()
	place, wantsHTML := site.placeOf(name), strings.Contains(r.Header.Get("Accept"), "text/html")
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		h.Set("Allow", "GET, HEAD")
		problem.Write(w, r, problem.Method.Text("the manual accepts only GET and HEAD"))
	case place != "": // http.Redirect would make the path absolute, and so lose the prefix of a proxy.
		h.Set("Location", relative(name, place))
		w.WriteHeader(http.StatusFound)
	case site.files[name] == nil && wantsHTML && len(name) <= missingNameMax:
		h.Set("Content-Security-Policy", site.policy+"; frame-ancestors 'none'")
		h.Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, site.render(name, missingPage, false)) // It fails if the client has disconnected.
	case site.files[name] == nil:
		problem.Write(w, r, problem.NoRoute.Text("the manual has no such page; /"+llmsIndex+" lists the pages"))
	case path.Ext(name) == ".webp": // It is compressed already, and needs no copy in memory.
		h.Set("Content-Type", "image/webp")
		http.ServeFileFS(w, r, mainstem.Linked, name)
	case isPage(name) && wantsHTML:
		h.Set("Content-Security-Policy", site.policy+"; frame-ancestors 'none'")
		site.pages[name]().send(w, r, "text/html")
	default:
		site.files[name]().send(w, r, cmp.Or(contentTypes[path.Ext(name)], "text/plain"))
	}
}

// responses creates each response at its first request, and keeps it compressed. A request thus chooses among a fixed
// number of files, and a node whose manual nobody reads has none of them in memory.
type responses struct {
	files, pages map[string]func() response // pages are HTML
	*renderer
}

// placeOf returns the page to which a name leads, or "". The name can be a folder, or lack .md.
func (site responses) placeOf(name string) string {
	if site.files[name] != nil {
		return ""
	}
	short := strings.TrimSuffix(strings.TrimSuffix(name, "/"), ".md")
	for _, page := range []string{short + ".md", short + "/" + docs.Contents} {
		if site.files[page] != nil {
			return page
		}
	}
	return ""
}

var servedSite = sync.OnceValue(func() responses {
	var creating sync.Mutex // Many first requests together use only one core and the memory of one compressor.
	once := func(create func() string) func() response {
		return sync.OnceValue(func() response {
			creating.Lock()
			defer creating.Unlock()
			return newResponse(create())
		})
	}
	pages := newRenderer()
	site := responses{files: map[string]func() response{}, pages: map[string]func() response{}, renderer: pages}
	for name, content := range files() {
		site.files[name] = once(content)
		if isPage(name) {
			site.pages[name] = once(func() string { return pages.render(name, content(), false) })
		}
	}
	return site
})

type response struct {
	compressed []byte
	tag        string
}

func newResponse(content string) response {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	// A buffer does not fail.
	_, _ = io.WriteString(w, content)
	_ = w.Close()
	sum := sha256.Sum256(b.Bytes())
	return response{compressed: bytes.Clone(b.Bytes()), tag: fmt.Sprintf(`W/"%x"`, sum[:12])}
}

func (res response) send(w http.ResponseWriter, r *http.Request, contentType string) {
	h := w.Header()
	h.Set("Content-Type", contentType+"; charset=utf-8")
	h.Set("ETag", res.tag)
	h.Add("Vary", "Accept-Encoding")
	// An error of a write means that the client has disconnected.
	switch {
	case r.Header.Get("If-None-Match") == res.tag:
		w.WriteHeader(http.StatusNotModified)
	case console.AcceptsGzip(r):
		h.Set("Content-Encoding", "gzip")
		_, _ = w.Write(res.compressed)
	case r.Method == http.MethodGet:
		content, _ := gzip.NewReader(bytes.NewReader(res.compressed))
		_, _ = io.Copy(w, content)
	}
}
