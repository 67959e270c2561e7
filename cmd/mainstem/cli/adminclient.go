package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mainstem/client"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
)

const (
	dataDirVariable  = "DS_STORAGE__DATA_DIR"
	tokenFileTimeout = 5 * time.Second
	responseBytesMax = 32 << 20
)

// adminTokenHelp explains in the help of commands where the admin token comes from.
const adminTokenHelp = `The command finds the admin token of a node that the same user runs on this machine. For
other nodes, set --token or ` + wire.TokenVariable + ` to the content of the file ` + wire.TokenFile + ` in the
data directory of any node.`

// adminClient sends requests to the endpoints for operators. Only the nodes that the user has named
// receive a token. If the user has supplied none, adminClient reads the token of a node on this machine
// when a node requires one, and sends it to nodes on this machine only.
type adminClient struct {
	target       *target
	urls         []string // of the nodes that target selects
	hasUserToken bool     // the token comes from target
	contextName  string   // source of urls, or ""
	dataDirs     []string // of nodes on this machine
	remote       *http.Client
	local        *http.Client // connects to this machine only

	mu    sync.Mutex // guards token; findToken holds it while it reads files
	token string     // "" until it is known
}

func newAdminClient(environ []string) *adminClient {
	c := &adminClient{target: newAdminTarget(environ), local: newLocalClient(),
		remote: &http.Client{Transport: http.DefaultClient.Transport, CheckRedirect: client.CheckRedirect}}
	if dir := settings.Variable(environ, dataDirVariable); dir != "" {
		c.dataDirs = []string{dir}
	}
	return c
}

// addTargetFlags adds the flags that select the nodes to cmd and its subcommands. They take effect before the
// command runs.
func (c *adminClient) addTargetFlags(cmd *cobra.Command) {
	c.target.addFlags(cmd.PersistentFlags())
	cmd.PersistentPreRunE = func(*cobra.Command, []string) error {
		s, err := c.target.resolve()
		c.urls, c.token, c.hasUserToken = mapURLs(s.URLs, nodeURL), s.Token, s.Token != ""
		c.contextName = s.context
		return err
	}
}

// addDataDirFlag adds the flag for the data directory that contains the admin token.
func (c *adminClient) addDataDirFlag(flags *pflag.FlagSet) {
	flags.StringSliceVar(&c.dataDirs, "data-dir", c.dataDirs,
		"data `DIRECTORY` of a node on this machine, which contains the admin token ("+dataDirVariable+"); "+
			"by default, the node reports it")
}

// open sends a request to a node, which it identifies by its URL or by HOST:PORT. If the status is not a
// success, the error is a *statusError. Otherwise, the caller must close the body of the response.
func (c *adminClient) open(ctx context.Context, method, node, path, contentType string, body []byte) (*http.Response, error) {
	req, err := newNodeRequest(ctx, method, node, path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	res, err := c.do(req)
	if err != nil {
		return nil, explainConnectionError(err, req.URL)
	}
	if res.StatusCode >= 200 && res.StatusCode <= 299 {
		return res, nil
	}
	content, err := readResponse(res)
	if err != nil {
		return nil, err
	}
	message := fmt.Sprintf("%s responded %s: %s", withoutPassword(node), res.Status, problemDetail(content))
	if strings.Contains(detailOf(content), lacksAdminScope) && c.usesApplicationToken() {
		message += fmt.Sprintf("; the command has used the token in %s: on the node's machine, repeat it without this "+
			"variable, and elsewhere set %s to the admin token", settings.TokenName, wire.TokenVariable)
	}
	return nil, &statusError{status: res.StatusCode, message: message, body: content}
}

// lacksAdminScope is in the response to an administrative request with the valid credential of an application.
const lacksAdminScope = "does not have the scope admin"

// usesApplicationToken reports whether the token comes from the variable that applications read too. That variable
// keeps the client from looking for the admin token.
func (c *adminClient) usesApplicationToken() bool {
	return c.hasUserToken && c.target.token == "" &&
		c.knownToken() == tidyToken(settings.Variable(c.target.environ, settings.TokenName))
}

// fetch is like open for JSON, and returns the body of the response. It also returns that of a *statusError.
func (c *adminClient) fetch(ctx context.Context, timeout time.Duration, method, node, path string,
	body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := c.open(ctx, method, node, path, jsonType, body)
	if refused, ok := errors.AsType[*statusError](err); ok {
		return refused.body, err
	}
	if err != nil {
		return nil, err
	}
	return readResponse(res)
}

// readResponse reads and closes the body of a response.
func readResponse(res *http.Response) ([]byte, error) {
	defer res.Body.Close()
	content, err := io.ReadAll(io.LimitReader(res.Body, responseBytesMax+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", res.Request.URL.Redacted(), err)
	case len(content) > responseBytesMax:
		return nil, fmt.Errorf("the response to %s is longer than %d MiB", res.Request.URL.Redacted(), responseBytesMax>>20)
	}
	return content, nil
}

func newNodeRequest(ctx context.Context, method, node, path string, body []byte) (*http.Request, error) {
	target := strings.TrimRight(withScheme(node), "/") + path
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("--url %s: %w", node, err)
	}
	return req, nil
}

// statusError is the error of a response that is not a success.
type statusError struct {
	status  int
	message string
	body    []byte
}

func (e *statusError) Error() string { return e.message }

// plainToTLS is in the response of package net/http to a request without TLS.
const plainToTLS = "HTTP request to an HTTPS server"

// detailOf returns the detail of a problem document, or "" for another body.
func detailOf(body []byte) string {
	var p struct{ Detail string }
	if json.Unmarshal(body, &p) != nil {
		return ""
	}
	return p.Detail
}

// problemDetail returns the detail of a problem document, or the beginning of another body that is no web page.
func problemDetail(body []byte) string {
	if detail := detailOf(body); detail != "" {
		return detail
	}
	if bytes.Contains(body, []byte(plainToTLS)) {
		return "the node uses TLS; use https:// in --url"
	}
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")) {
		return "a web page of another program or of a proxy"
	}
	return fmt.Sprintf("%.300s", bytes.TrimSpace(body))
}

// do sends a request. If the node requires the admin token, do sends the request again with the
// token. If there is a token that cannot be used, the error is a *statusError with the reason.
func (c *adminClient) do(req *http.Request) (*http.Response, error) {
	if !c.isNamed(req.URL) {
		return c.send(req, "")
	}
	used := c.knownToken()
	res, err := c.send(req, used)
	if err != nil || res.StatusCode != http.StatusUnauthorized || c.hasUserToken {
		return res, err
	}
	token, err := c.findToken(req, used)
	if err == nil && token == used { // The node has rejected it, or there is none.
		return res, nil
	}
	res.Body.Close()
	if err != nil {
		return nil, err
	}
	return c.send(req, token)
}

// isNamed reports whether a URL belongs to a node that the user has named. All other addresses come from
// responses, which can be forged or outdated.
func (c *adminClient) isNamed(u *url.URL) bool {
	return slices.ContainsFunc(c.urls, func(address string) bool {
		named, err := url.Parse(withScheme(address))
		return err == nil && named.Scheme == u.Scheme && named.Host == u.Host &&
			strings.HasPrefix(u.Path, strings.TrimRight(named.Path, "/")+"/")
	})
}

// send sends a copy of a request. If the token comes from a file and the server is not on this
// machine, the request does not contain the token.
func (c *adminClient) send(req *http.Request, token string) (*http.Response, error) {
	if token == "" {
		return sendCopy(c.remote, req, "")
	}
	if c.hasUserToken {
		return sendCopy(c.remote, req, token)
	}
	res, err := sendCopy(c.local, req, token)
	if errors.Is(err, errOtherMachine) {
		return sendCopy(c.remote, req, "")
	}
	return res, err
}

func sendCopy(via *http.Client, req *http.Request, token string) (*http.Response, error) {
	again := req.Clone(req.Context())
	if req.GetBody != nil {
		var err error
		if again.Body, err = req.GetBody(); err != nil {
			return nil, err
		}
	}
	if token != "" {
		again.Header.Set("Authorization", authorization(token))
	}
	return via.Do(again)
}

func (c *adminClient) knownToken() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token
}

// findToken returns the admin token of a node on this machine. It returns the rejected token if
// there is no other, or if the request goes to another machine.
func (c *adminClient) findToken(req *http.Request, rejected string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.token != rejected { // another request has found it
		return c.token, nil
	}
	reported, err := c.tokenFileOf(req)
	if err != nil { // The node is on another machine, which must not receive a token.
		return rejected, nil
	}
	files := []string{reported}
	for _, dir := range c.dataDirs {
		files = append(files, filepath.Join(dir, wire.TokenFile))
	}
	for _, file := range files {
		if file == "" {
			continue
		}
		content, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		needs := fmt.Sprintf("%s://%s needs the admin token", req.URL.Scheme, req.URL.Host)
		if err != nil {
			return "", &statusError{status: http.StatusUnauthorized, message: fmt.Sprintf(
				"%s: %v; run this command as the user that runs the node, or set %s to the content of this file", needs,
				err, wire.TokenVariable)}
		}
		token, err := wire.ParseToken(content)
		if err != nil {
			return "", &statusError{status: http.StatusUnauthorized, message: fmt.Sprintf(
				"%s: %s is damaged: %v; restart the node, which replaces the file", needs, file, err)}
		}
		c.token = token
		return token, nil
	}
	return rejected, nil
}

// tokenFileOf requests the path of the admin token from a node on this machine. It returns "" if
// the response contains no valid path, and an error if no server on this machine responds.
func (c *adminClient) tokenFileOf(req *http.Request) (string, error) {
	ctx, cancel := context.WithTimeout(req.Context(), tokenFileTimeout)
	defer cancel()
	node := req.URL.Scheme + "://" + req.URL.Host
	req, err := newNodeRequest(ctx, http.MethodGet, node, wire.ConfigPath, nil)
	if err != nil {
		return "", err
	}
	res, err := c.local.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	var problem map[string]any
	if json.NewDecoder(io.LimitReader(res.Body, responseBytesMax)).Decode(&problem) != nil {
		return "", nil
	}
	file, _ := problem[wire.TokenFileField].(string)
	if !filepath.IsAbs(file) || filepath.Base(file) != wire.TokenFile {
		return "", nil
	}
	return file, nil
}
