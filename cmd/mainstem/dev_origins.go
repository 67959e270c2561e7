package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"mainstem/internal/cors"
	"mainstem/internal/shell"
)

// refusedOriginsMax limits the output, because a website can use any number of subdomains.
const refusedOriginsMax = 100

// originForm matches what browsers send. Other text must reach neither the terminal nor the suggested flag.
var originForm = regexp.MustCompile(`^[a-z][a-z0-9+.-]{0,40}://[\w.:\[\]-]{1,260}$`)

// refusedOrigins tells a developer why a web page stays blank, which a browser shows only in its console.
type refusedOrigins struct {
	out       io.Writer
	permitted []string // http.cors_origins

	mu      sync.Mutex // guards printed
	printed []string
}

// print explains the refusal of an origin once.
func (o *refusedOrigins) print(origin string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.printed) == refusedOriginsMax || slices.Contains(o.printed, origin) {
		return
	}
	var text string
	switch {
	case origin == "null":
		text = "Refused a web page with the origin null, such as a page that was opened from a file.\n" +
			"Serve its directory instead, and open it at http://127.0.0.1:8000/:\n\n" +
			"  python3 -m http.server --bind 127.0.0.1 8000\n\n"
		if !slices.Contains(o.permitted, cors.Local) {
			text += "Also restart the node with:\n\n  " + o.flagWith(cors.Local) + "\n\n"
		}
	case originForm.MatchString(origin):
		text = "Refused a web page from " + origin + ". If the page is yours, restart the node with:\n\n  " +
			o.flagWith(origin) + "\n\n"
	default:
		return
	}
	o.printed = append(o.printed, origin)
	fmt.Fprint(o.out, text)
}

// flagWith repeats the permitted origins, because the flag replaces them.
func (o *refusedOrigins) flagWith(origin string) string {
	return "--cors-origins " + shell.Quote(strings.Join(slices.Concat(o.permitted, []string{origin}), ","))
}
