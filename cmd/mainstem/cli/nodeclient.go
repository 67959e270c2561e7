package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// nodeTimeout limits a request to a node. It is longer than a node waits for a change of the cluster.
const nodeTimeout = 15 * time.Second

// nodeClient sends the requests of a command to one node, and prints the responses.
type nodeClient struct {
	*adminClient
	json      bool // print responses as JSON
	out       io.Writer
	extraTime time.Duration // that a request can take after nodeTimeout
	retries   *retryPolicy  // nil sends each request once
}

func newNodeClient(in Invocation) *nodeClient {
	return &nodeClient{adminClient: newAdminClient(in.Environ), out: textWriter{in.Stdout}}
}

// addFlags adds the flags that all commands of a group need.
func (n *nodeClient) addFlags(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	n.addTargetFlags(cmd)
	f.BoolVar(&n.json, "json", false, "print the response as JSON")
	n.addDataDirFlag(f)
}

// selectNode returns the URL for the next request. Of several nodes, it keeps the same one while this node
// responds.
func (n *nodeClient) selectNode(ctx context.Context) (string, error) {
	if len(n.urls) > 1 || n.contextName != "" {
		urls, err := reachableFirst(ctx, n.urls, n.contextName)
		if err != nil {
			return "", err
		}
		n.urls = urls
	}
	return n.urls[0], nil
}

// request sends a request and returns the body of the response. A body that is not nil is sent as
// JSON. With a retryPolicy, the request must be safe to repeat.
func (n *nodeClient) request(ctx context.Context, method, path string, body any) ([]byte, error) {
	return n.requestWith(ctx, true, method, path, body)
}

func (n *nodeClient) requestWith(ctx context.Context, isIdempotent bool, method, path string, body any) ([]byte, error) {
	var content []byte
	if body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}
	send := func() ([]byte, error) {
		node, err := n.selectNode(ctx)
		if err != nil {
			return nil, noNodeError{err}
		}
		return n.fetch(ctx, nodeTimeout+n.extraTime, method, node, path, content)
	}
	if n.retries == nil {
		return send()
	}
	return n.retries.send(ctx, isIdempotent, send)
}

// show requests path and prints the response. With --json, it prints the body. Otherwise, it
// decodes the body into response and calls print.
func (n *nodeClient) show(ctx context.Context, path string, response any, print func() error) error {
	body, err := n.request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	if n.json {
		_, err := fmt.Fprintln(n.out, strings.TrimSpace(string(body)))
		return err
	}
	if err := json.Unmarshal(body, response); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	return print()
}

// change sends a request that changes something, and prints done, or the response with --json.
func (n *nodeClient) change(ctx context.Context, method, path string, body any, done string) error {
	response, err := n.request(ctx, method, path, body)
	if err != nil {
		return err
	}
	if n.json {
		done = strings.TrimSpace(string(response))
	}
	_, err = fmt.Fprintln(n.out, done)
	return err
}

// printDone prints the result of a command that has no response to show.
func (n *nodeClient) printDone(text string) error {
	return printLine(n.out, n.json, map[string]bool{"done": true}, text)
}
