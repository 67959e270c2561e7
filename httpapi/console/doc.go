// Package console serves the web console. It runs in the browser and uses the public HTTP API.
//
//	index.html         the frame of all pages
//	static/app.js      the list of pages, and the navigation
//	static/pages       one file per page
//	static/lib         requests, elements, formats, charts, the live tail, the live listing, inner streams and conversations
//	static/style.css   all styles
//	types.d.ts         types for the files that begin with @ts-check; make check runs tsc
//
// The browser loads the files as they are. The package must not read streams or change the cluster.
package console
