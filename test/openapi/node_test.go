package openapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi"
	"mainstem/node/server"
	"mainstem/node/settings"
	"mainstem/test/harness"
)

const (
	adminKey  = "ms_00000000000000000000000000000000"
	readerKey = "ms_11111111111111111111111111111111"
)

func keyEntry(key, scope string) string {
	return fmt.Sprintf("[[key]]\nname = %q\nsha256 = '%x'\nscopes = [%[1]q]\nstreams = ['**']\n", scope, sha256.Sum256([]byte(key)))
}

// node is a node with access control, an admin port and a tier.
type node struct {
	*description
	t                 *testing.T
	clients, admins   string // URLs of the ports
	adminToken        string
	http              *http.Client
	succeeded, failed map[string]bool // IDs of operations
	exposed           []string        // the headers that pages of other origins can read, in canonical form
}

func startNode(t *testing.T) *node {
	dir, adminAddr := t.TempDir(), harness.FreeAddr(t)
	keys := filepath.Join(dir, "keys.toml")
	check(t, os.WriteFile(keys, []byte(keyEntry(adminKey, "admin")+keyEntry(readerKey, "read")), 0o600))
	cmd := &cobra.Command{}
	settings.AddFlags(cmd, settings.Serve)
	check(t, cmd.ParseFlags([]string{"--node-id", "n1", "--bootstrap-expect", "1", "--data-dir", filepath.Join(dir, "data"),
		"--addr", harness.FreeAddr(t), "--peer-addr", harness.FreeAddr(t), "--gossip-addr", harness.FreeAddr(t),
		"--admin-addr", adminAddr, "--auth-keys", keys, "--tier-url", "file://" + t.TempDir(),
		"--webhooks-allow-insecure", "--long-poll-timeout", "100ms", "--max-body-bytes", "4KiB"}))
	loaded, err := settings.Load(settings.Serve, cmd.Flags(), nil)
	check(t, err)

	n := &node{t: t, admins: "http://" + adminAddr, succeeded: map[string]bool{}, failed: map[string]bool{},
		http: &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableCompression: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	var log harness.LogBuffer
	ready, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		err := server.Run(t.Context(), server.Config{Settings: loaded, Version: "0.0.0", LogTo: &log,
			Ready: func(clients net.Addr, adminToken string) {
				n.clients, n.adminToken = "http://"+clients.String(), adminToken
				close(ready)
			}})
		if err != nil {
			t.Errorf("the node has failed: %v\n%s", err, log.String())
		}
	}()
	t.Cleanup(func() { n.http.CloseIdleConnections(); <-ended })
	select {
	case <-ready:
	case <-ended:
		t.FailNow()
	}
	served := n.send("GET", "/v1/openapi.json", nil, "")
	if served.StatusCode != http.StatusOK {
		t.Fatalf("got %s\n%s", served.body, log.String())
	}
	n.description = parseDescription(t, []byte(served.body))
	n.exposed = n.corsList("Access-Control-Expose-Headers")
	return n
}

func (n *node) corsList(header string) (names []string) {
	for name := range strings.SplitSeq(n.send("OPTIONS", "/v1/stream/a", nil, "").Header.Get(header), ", ") {
		names = append(names, http.CanonicalHeaderKey(name))
	}
	return names
}

type response struct {
	*http.Response
	body string
}

// field returns a member of a JSON body as text.
func (r response) field(name string) string {
	var members map[string]any
	_ = json.Unmarshal([]byte(r.body), &members) // Other bodies have no members.
	return fmt.Sprint(members[name])
}

// send sends a request to the port that serves its path. It reads events until one of them is complete.
func (n *node) send(method, target string, h http.Header, body string) response {
	n.t.Helper()
	base := n.clients
	if adminapi.Serves(target) || adminapi.IsProfile(target) {
		base = n.admins
	}
	request := must(http.NewRequest(method, base+target, strings.NewReader(body)))
	maps.Copy(request.Header, h)
	res, err := n.http.Do(request)
	check(n.t, err)
	defer res.Body.Close()
	var text []byte
	for buffer := make([]byte, 64<<10); err == nil; {
		var size int
		size, err = res.Body.Read(buffer)
		text = append(text, buffer[:size]...)
		if res.Header.Get("Content-Type") == "text/event-stream" && bytes.HasSuffix(text, []byte("}\n\n")) {
			err = io.EOF
		}
	}
	if !errors.Is(err, io.EOF) {
		n.t.Fatalf("%s %s: %v", method, target, err)
	}
	return response{res, string(text)}
}

// call sends a request as a generated client would, and checks it and its response against the description.
// An argument is the name of a parameter, an equals sign and the value. The names body, Content-Type (by default
// JSON) and bearer (by default an administrator) are not parameters.
func (n *node) call(id string, status int, arguments ...string) response {
	n.t.Helper()
	op, ok := n.operations[id]
	if !ok {
		n.t.Fatalf("the operation %s is not described", id)
	}
	values := map[string]string{"bearer": adminKey, "Content-Type": "application/json"}
	if op.takesAdminToken() {
		values["bearer"] = n.adminToken
	}
	for _, argument := range arguments {
		name, value, _ := strings.Cut(argument, "=")
		values[name] = value
	}
	target, h, body, invalid := n.newRequest(op, values)
	if len(values) > 0 {
		n.t.Fatalf("%s: the parameters %v are not described", id, values)
	}
	r := n.send(op.method, target, h, body)
	if r.StatusCode != status {
		n.t.Errorf("%s %q: got %d, want %d: %.300s", id, arguments, r.StatusCode, status, r.body)
	}
	if status < 400 && invalid != nil {
		n.t.Errorf("%s %q: the node accepts a request that the description forbids: %v", id, arguments, invalid)
	}
	if err := n.validateResponse(op, r); err != nil {
		n.t.Errorf("%s %q: %d %.300s\n%v", id, arguments, status, r.body, err)
	}
	n.succeeded[id], n.failed[id] = n.succeeded[id] || status < 400, n.failed[id] || status >= 400
	return r
}

// newRequest removes the values that it uses. invalid reports those that the description forbids.
func (n *node) newRequest(op operation, values map[string]string) (target string, h http.Header, body string, invalid error) {
	take := func(name string) string { defer delete(values, name); return values[name] }
	target, h, body = op.path, http.Header{"Content-Type": {take("Content-Type")}}, take("body")
	if bearer := take("bearer"); bearer != "" {
		h.Set("Authorization", "Bearer "+bearer)
	}
	query := url.Values{}
	for _, p := range op.parameters {
		name := p.at("name").text()
		value := take(name)
		if value == "" {
			if p.at("required").value == true {
				invalid = errors.Join(invalid, fmt.Errorf("%s is missing", name))
			}
			continue
		}
		invalid = errors.Join(invalid, n.validateText(p.at("schema"), value))
		switch p.at("in").text() {
		case "header":
			h.Set(name, value)
		case "query":
			query.Set(name, value)
		default:
			if p.at("x-multi-segment").value != true {
				value = url.PathEscape(value)
			}
			target = strings.Replace(target, "{"+name+"}", value, 1)
		}
	}
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	return target, h, body, errors.Join(invalid, n.validateBody(op.at("requestBody", "content"), h.Get("Content-Type"), body))
}

func (n *node) validateResponse(op operation, r response) (err error) {
	described := op.at("responses", strconv.Itoa(r.StatusCode))
	if described.value == nil {
		if r.StatusCode < 413 {
			return errors.New("the status is not described")
		}
		described = op.at("responses", "default")
	}
	known := []string{"Content-Type", "Content-Length", "Date", "Connection", // of the transfer, and of all responses
		"X-Content-Type-Options", "Cross-Origin-Resource-Policy", "Vary"}
	for _, name := range described.at("headers").keys() {
		known = append(known, http.CanonicalHeaderKey(name))
		for _, value := range r.Header.Values(name) {
			err = errors.Join(err, n.validateText(described.at("headers", name, "schema"), value))
		}
	}
	for name := range r.Header {
		if !strings.HasPrefix(name, "Access-Control-") && !slices.Contains(known, name) {
			err = errors.Join(err, fmt.Errorf("the header %s is not described", name))
		}
	}
	if content := described.at("content"); r.body == "" && content.value != nil && op.method != http.MethodHead &&
		content.at("*/*").value == nil {
		err = errors.Join(err, errors.New("the body is missing"))
	}
	return errors.Join(err, n.validateBody(described.at("content"), r.Header.Get("Content-Type"), r.body))
}
