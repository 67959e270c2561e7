package bench

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

// way is how the appends of a load reach a node.
type way struct {
	name      string
	key       bool
	quota     bool
	streams   int  // of each writer; 1
	tls       bool // ends in the node
	proxy     bool // HAProxy ends TLS
	isBatched bool // through POST /v1/appends
}

// ways begins with the one to which the others are compared.
var ways = []way{
	{name: "Mainstem, plain"},
	{name: "Mainstem with a key, a quota and changing streams", key: true, quota: true, streams: 16},
	{name: "Mainstem with a key and TLS", key: true, tls: true},
	{name: "Mainstem with a key, behind a proxy", key: true, proxy: true},
	{name: "Mainstem with a key and batched appends", key: true, isBatched: true},
}

const waysText = `These are single-node [appends](#appends) under production conditions. The data directory is in memory, so the
disk hides no cost. CPU time is per append.

- **Plain:** no credential and no TLS. Each writer has one stream.
- **A key:** each request has an API key that is limited to one folder.
- **A quota and changing streams:** this folder has a quota. Each writer alternates between 16 streams on its connection.
- **TLS** ends in the node. Behind **a proxy**, it ends in HAProxy, whose CPU time is included.
- **Batched appends:** %d writers share each request to [´/v1/appends´](http-api.md#append-to-many-streams), as in the packages.
  These appends also have a producer and a ticket.`

func waysSection() section {
	s := section{title: "Keys, TLS and batched appends", text: fmt.Sprintf(waysText, partsPerRequest), columns: true, variants: true}
	r := row{name: "ways of 64 writers", config: writers(64), inMemory: true,
		values: []value{{"rate", "appends/s", rate("appends/s").of}, latency("append", 99), appendCPU},
		run:    func(_ *testing.T, s running, c bench.Config) (*bench.Result, error) { return s.run(c) }}
	for _, w := range ways {
		r.servers = append(r.servers, w.name)
	}
	s.rows = []row{r}
	return s
}

// The streams of all ways are in this folder.
const (
	userFolder = "users/1"
	userQuota  = "[[streams.quotas]]\nfolders = \"users/*/\"\nmax_bytes = \"100GiB\"\nmax_streams = 100000\n"
)

// start starts a node for this way. An empty program means harness.Binary.
func (w way) start(t *testing.T, program string) running {
	dir := harness.Dir(t)
	n := harness.NewNode(t, dir, "a")
	n.Program, n.Args = program, quiet()
	var headers []string
	if w.key {
		key, entry := newKey(t, "read,append,create", userFolder+"/**")
		headers = []string{"Authorization: Bearer " + key}
		n.Args = append(n.Args, "--auth-keys", writeFile(t, dir, "keys.toml", entry))
	}
	if w.quota {
		n.Args = append(n.Args, "--config", writeFile(t, dir, "quota.toml", userQuota))
	}
	authority, roots := harness.NewAuthority(t), x509.NewCertPool()
	roots.AddCert(authority.Cert)
	cert, certKey := authority.Issue(nil, "127.0.0.1")
	pem := writeFile(t, dir, "tls.pem", string(slices.Concat(cert, certKey)))
	dialTLS := (&tls.Dialer{Config: &tls.Config{RootCAs: roots}}).DialContext
	url := n.URL()
	if w.tls {
		n.Args = append(n.Args, "--transport-mode", "tls", "--tls-cert", pem, "--tls-key", pem)
		n.Dial, url = dialTLS, "https://"+n.Addr
	}
	n.Start()
	n.WaitReady()
	pids := []int{n.Pid()}
	if w.proxy {
		addr, pid := startProxy(t, dir, pem, n.Addr, dialTLS)
		url, pids = "https://"+addr, append(pids, pid)
	}
	return running{writes: []string{url + base + "/" + userFolder}, pids: pids, run: func(c bench.Config) (*bench.Result, error) {
		c.Headers, c.Roots, c.Streams = headers, roots, c.Streams*max(w.streams, 1)
		if w.isBatched {
			return runBatched(t, n.Addr, c)
		}
		return bench.Run(t.Context(), c)
	}}
}

// newKey returns an API key, and its entry in the file of keys.
func newKey(t *testing.T, scopes, streams string) (key, entry string) {
	var created struct{ Key, Entry string }
	text := output(t, harness.Binary(t), "auth", "new-key", "--json", "--name", "bench", "--scopes", scopes, "--streams", streams)
	if err := json.Unmarshal([]byte(text), &created); err != nil {
		t.Fatal(err)
	}
	return created.Key, created.Entry
}

// proxySettings has those options of examples/load-balancer/haproxy.cfg that affect a request without a failure.
const proxySettings = `defaults
  mode http
  timeout connect 1s
  timeout client 90s
  timeout server 90s
listen streams
  bind %s ssl crt '%s'
  option forwardfor
  option http-no-delay
  option http-buffer-request
  server a %s
`

// startProxy starts HAProxy with TLS before a node.
func startProxy(t *testing.T, dir, pem, nodeAddr string, dialTLS harness.Dial) (addr string, pid int) {
	addr = harness.FreeAddr(t)
	settings := writeFile(t, dir, "haproxy.cfg", fmt.Sprintf(proxySettings, addr, pem, nodeAddr))
	p := startProgram(t, "HAProxy", harness.Need(t, "haproxy"), "-db", "-f", settings)
	client := harness.NewClientVia("http://"+addr, dialTLS)
	defer client.CloseIdle()
	harness.Eventually(t, startTimeout, "a response from HAProxy", func() error {
		_, err := client.Do(t.Context(), http.MethodGet, "/readyz", nil, nil)
		return err
	})
	return addr, p.Pid()
}

func writeFile(t *testing.T, dir, name, text string) (path string) {
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
