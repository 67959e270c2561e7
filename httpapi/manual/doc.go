// Package manual turns the pages of package docs into a web site, which a node serves or a command writes.
//
//	site.go        the files of the site, and the links between them
//	serve.go       the responses of a node
//	page.go        one page as HTML, in the frame of page.html
//	highlight.go   the colours of code
//	page.css       what the manual adds to the style of the console
//	page.js        the search, which runs in the browser
//
// All links are relative, and a page contains its style and its script. So the site works below any path.
package manual
