package manual

import (
	"compress/gzip"
	"html"
	"io"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yuin/goldmark"

	"mainstem/docs"
	"mainstem/httpapi/console"
	"mainstem/test/tiers"
)

func get(method, target, accept string, headers ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
	r.Header.Set("Accept", accept)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	Serve(w, r)
	return w
}

// crawl follows all links from a file, and returns the HTML of the files that it reaches.
func crawl(t *testing.T, start string, load func(path string) (page string, exists bool)) map[string]string {
	t.Helper()
	linkForm := regexp.MustCompile(`<(?:a|img|link)\b[^>]* (?:href|src)="([^":]*)"`)
	first, _ := load(start)
	pages := map[string]string{start: first}
	for queue := []string{start}; len(queue) > 0; queue = queue[1:] {
		for _, m := range linkForm.FindAllStringSubmatch(pages[queue[0]], -1) {
			target, err := (&url.URL{Path: queue[0]}).Parse(m[1])
			if err != nil || strings.HasPrefix(m[1], "/") {
				t.Fatalf("%s: %s is no relative link", queue[0], m[1])
			}
			if _, isKnown := pages[target.Path]; !isKnown {
				page, exists := load(target.Path)
				if !exists {
					t.Errorf("%s: %s has no target; add the file to linked.go at the top of the repository", queue[0], m[1])
				}
				pages[target.Path], queue = page, append(queue, target.Path)
			}
			if target.Fragment != "" && pages[target.Path] != "" && !strings.Contains(pages[target.Path], ` id="`+target.Fragment+`"`) {
				t.Errorf("%s: %s names no heading", queue[0], m[1])
			}
		}
	}
	return pages
}

func wantAllPages(t *testing.T, reached map[string]string, suffix string) {
	t.Helper()
	for _, page := range docs.Pages() {
		if name := "/" + folder + strings.TrimSuffix(page, ".md") + suffix; !strings.Contains(reached[name], "<h1") {
			t.Errorf("no link leads to %s", name)
		}
	}
	if _, ok := reached["/docs/files/deploy/prometheus/mainstem.rules.yml"]; !ok {
		t.Error("no link leads to the alerts")
	}
}

func TestEachLinkForBrowsersHasATarget(t *testing.T) {
	tiers.Require(t, tiers.CI)
	wantAllPages(t, crawl(t, "/"+contents, func(path string) (string, bool) {
		w := get("GET", path, "text/html")
		if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") {
			w.Body.Reset()
		}
		return w.Body.String(), w.Code == 200 || path == console.Path
	}), ".md")
}

func TestEachLinkInMarkdownHasATarget(t *testing.T) {
	tiers.Require(t, tiers.CI)
	load := func(path string) (string, bool) {
		w := get("GET", path, "*/*")
		if !isPage(path) && !strings.HasPrefix(path, "/llms") {
			return "", w.Code == 200
		}
		var page strings.Builder
		if err := goldmark.Convert(w.Body.Bytes(), &page); err != nil {
			t.Fatal(err)
		}
		for _, anchor := range docs.Anchors(w.Body.String()) {
			page.WriteString(` id="` + anchor + `"`)
		}
		return page.String(), w.Code == 200
	}
	reached := crawl(t, "/"+llmsIndex, load)
	wantAllPages(t, reached, ".md")
	if got, want := strings.Count(reached["/"+llmsFull], "<h1>"), len(docs.Pages())-1-len(pastPages); got != want {
		t.Errorf("got %d pages in one file, want %d", got, want)
	}
}

var pastPages = []string{"releases.md"}

func TestPagesAboutThePastAreServedButNotInTheWholeText(t *testing.T) {
	index, text := get("GET", "/"+llmsIndex, "*/*").Body.String(), get("GET", "/"+llmsFull, "*/*").Body.String()
	for _, page := range pastPages {
		w := get("GET", "/"+folder+page, "*/*")
		if w.Code != 200 || !strings.Contains(index, "]("+folder+page+")") {
			t.Errorf("%s: got %d, want the page and a link in the index", page, w.Code)
		}
		if title := docs.Title(w.Body.String()); strings.Contains(text, "\n# "+title+"\n") {
			t.Errorf("%s has the page %q", llmsFull, title)
		}
	}
}

func TestTheWholeTextHasOnlyThePagesForUsers(t *testing.T) {
	text := get("GET", "/"+llmsFull, "*/*").Body.String()
	for _, page := range docs.Pages() {
		want := page != docs.Contents && !slices.Contains(pastPages, page)
		if got := strings.Contains(text, "<!-- "+folder+page+" -->"); got != want {
			t.Errorf("%s: got %v, want %v", page, got, want)
		}
	}
}

func TestTheSidebarShowsEachGroupOnceAboveItsPages(t *testing.T) {
	r := renderer{index: []docs.Section{
		{Name: "Build", Entries: []docs.Entry{{Title: "a", Group: "Chats"}, {Title: "b", Group: "Chats"}, {Title: "c", Group: "Streams"}}},
		{Name: "Operate", Entries: []docs.Entry{{Title: "d"}}},
	}}
	got := strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(r.sidebar(contents, ""), " "))
	if want := strings.Fields("Build Chats a b Streams c Operate d"); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestEachLinkOfTheStaticSiteHasATarget(t *testing.T) {
	tiers.Require(t, tiers.CI)
	dir := t.TempDir()
	if err := WriteSite(dir); err != nil {
		t.Fatal(err)
	}
	wantAllPages(t, crawl(t, "/index.html", func(path string) (string, bool) {
		content, err := os.ReadFile(filepath.Join(dir, path))
		if !strings.Contains(string(content), "Mainstem</title>") {
			content = nil
		}
		return string(content), err == nil
	}), ".html")
	if err := WriteSite(filepath.Join(dir, llmsIndex)); err == nil {
		t.Error("got no error for a file in place of the directory")
	}
}

func TestASiteReplacesOnlyAnEarlierSite(t *testing.T) {
	for _, name := range []string{"index.html", contents} {
		dir := t.TempDir()
		if err := writeFile(filepath.Join(dir, name), "mine"); err != nil {
			t.Fatal(err)
		}
		err := WriteSite(dir)
		got, _ := os.ReadFile(filepath.Join(dir, name))
		if entries, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), "empty directory") || string(got) != "mine" || len(entries) != 1 {
			t.Errorf("%s: got %v, %.20q and %d entries, want an error and no change", name, err, got, len(entries))
		}
	}
	dir := filepath.Join(t.TempDir(), "new")
	for range 2 {
		if err := claim(dir); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRedirectsKeepThePrefixOfAProxy(t *testing.T) {
	for path, want := range map[string]string{
		"/docs": "README.md", "/docs/": "README.md", "/docs/tutorial": "tutorial.md", "/docs/guides/tls/": "guides/tls.md",
		"/docs/runbooks": "runbooks/README.md", "/docs/runbooks/": "runbooks/README.md",
	} {
		got, err := (&url.URL{Path: "/prefix" + path}).Parse(get("GET", path, "text/html").Header().Get("Location"))
		if err != nil || got.String() != "/prefix/docs/"+want {
			t.Errorf("%s: got %v, %v, want %s", path, got, err, want)
		}
	}
}

func TestOnlyABrowserGetsAPageForAMissingOne(t *testing.T) {
	for accept, want := range map[string]string{"text/html": `href="../tutorial.md"`, "*/*": "lists the pages"} {
		if w := get("GET", "/docs/guides/", accept); w.Code != 404 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d and %.100q, want 404 and %s", accept, w.Code, w.Body, want)
		}
	}
	if got := get("GET", "/docs/"+strings.Repeat("a/", 10_000), "text/html").Body.Len(); got > 100_000 {
		t.Errorf("got %d bytes for a deep path", got)
	}
}

func TestNoHeadingGetsTheStyleOfTheFrame(t *testing.T) {
	page := newRenderer().render(contents, "# Sidebar\n## Console\n## Node\n", false)
	for _, id := range []string{"sidebar", "console", "node"} {
		if strings.Count(page, ` id="`+id+`"`) != 1 || strings.Contains(page, "#"+id+" ") {
			t.Errorf("the frame or its style uses the ID %s", id)
		}
	}
}

func TestLinkedFilesAreUnchangedAndDoNotRun(t *testing.T) {
	for _, file := range []string{"examples/load-balancer/nginx.conf", "examples/web/index.html"} {
		want, err := os.ReadFile("../../" + file)
		w := get("GET", "/"+linked+file, "text/html")
		if got := w.Header().Get("Content-Type"); err != nil || w.Body.String() != string(want) || got != "text/plain; charset=utf-8" {
			t.Errorf("%s: got %d bytes of %s, %v, want the file as text", file, w.Body.Len(), got, err)
		}
	}
}

func TestBrowsersGetCompressedPagesOnce(t *testing.T) {
	const page = "/docs/errors.md"
	first := get("GET", page, "text/html", "Accept-Encoding", "gzip, br")
	content, err := gzip.NewReader(first.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(content); err != nil || string(got) != get("GET", page, "text/html").Body.String() {
		t.Fatalf("got another page with gzip, %v", err)
	}
	for accept, want := range map[string]int{"text/html": 304, "*/*": 200} {
		if got := get("GET", page, accept, "If-None-Match", first.Header().Get("ETag")).Code; got != want {
			t.Errorf("%s: got %d, want %d", accept, got, want)
		}
	}
}

func TestCodeGetsColoursAndKeepsItsText(t *testing.T) {
	h, tag := newHighlighter(), regexp.MustCompile(`<[^>]*>`)
	for _, c := range [][3]string{
		{"ts", `const a = "http://<b>" // if`, `[keyword const] a = [string &#34;http://&lt;b&gt;&#34;][comment  // if]`},
		{"python", "return None # it's", "[keyword return] [literal None][comment  # it&#39;s]"},
		{"console", "$ a \\\n  $B\n$C", "[command [prompt $ ]a \\\n  [literal $B]]\n$C"},
		{"unknown", "if <b>", "if &lt;b&gt;"},
	} {
		got := h.html(c[0], c[1])
		if short := strings.NewReplacer(`<span class="`, "[", `">`, " ", "</span>", "]").Replace(got); short != c[2] {
			t.Errorf("%s: got %s, want %s", c[0], short, c[2])
		}
		if text := html.UnescapeString(tag.ReplaceAllString(got, "")); text != c[1] {
			t.Errorf("got the text %q, want %q", text, c[1])
		}
	}
}

func TestOnlyTheManualIsServed(t *testing.T) {
	for request, want := range map[[2]string]int{
		{"GET", "/docs"}:                 302,
		{"GET", "/docs/"}:                302,
		{"GET", "/docs/guides/tls"}:      302,
		{"GET", "/docs/openapi.yaml"}:    200,
		{"GET", "/docs/search.json"}:     200,
		{"PUT", "/docs/README.md"}:       405,
		{"GET", "/docs/guides"}:          404,
		{"GET", "/docs/../go.mod"}:       404,
		{"GET", "/docs/files/go.mod"}:    404,
		{"GET", "/docs/ARCHITECTURE.md"}: 404,
	} {
		if got := get(request[0], request[1], "text/html").Code; got != want {
			t.Errorf("%v: got %d, want %d", request, got, want)
		}
	}
}
