// Package openapi compares docs/openapi.yaml with a node that runs in the process of the test.
//
//	description_test.go  reads the description, and validates it and the values that it describes
//	source_test.go       compares it with the routes, the headers and the JSON types in the source
//	node_test.go         starts the node, and checks each request and response
//	openapi_test.go      the requests: each operation succeeds and fails at least once
package openapi
