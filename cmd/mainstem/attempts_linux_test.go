package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/auth"
	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/tiers"
)

// mistake is a client that fails because of an ordinary mistake. Each one has its own address in 127.0.0.0/8, which needs Linux.
type mistake struct {
	node        string // the admin address
	method, url string
	credential  string
	header      []string // names and values
	body        string
	tls         func(*tls.Config)
	want        string // in the message; "" for a client that must cause no finding
}

// send replaces RANDOM in the URL, the credential and the headers.
func (m mistake) send(t *testing.T, from net.IP) {
	fill := strings.NewReplacer("RANDOM", rand.Text()).Replace
	r, err := http.NewRequestWithContext(t.Context(), m.method, fill(m.url), strings.NewReader(m.body))
	if err != nil {
		t.Fatal(err)
	}
	if m.credential != "" {
		r.Header.Set("Authorization", "Bearer "+fill(m.credential))
	}
	for pair := range slices.Chunk(m.header, 2) {
		r.Header.Set(pair[0], fill(pair[1]))
	}
	r.Host = r.Header.Get("Host")
	transport := &http.Transport{DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}).DialContext, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}}
	if m.tls != nil {
		m.tls(transport.TLSClientConfig)
	}
	if res, err := transport.RoundTrip(r); err == nil { // Most attempts fail on purpose.
		_, _ = io.Copy(io.Discard, res.Body)
		res.Body.Close()
	}
}

// brokenWay is a node with its addresses.
type brokenWay struct{ client, peer, admin string }

func launchNode(t *testing.T, args ...string) brokenWay {
	ports := freeAddresses(t, 4)
	n := brokenWay{ports[0], ports[1], ports[2]}
	launchWith(t, []string{wire.TokenVariable + "=" + diagToken}, append([]string{"serve", "--node-id=a", "--data-dir", t.TempDir(),
		"--bootstrap-expect=1", "--addr", n.client, "--peer-addr", n.peer, "--admin-addr", n.admin, "--gossip-addr", ports[3],
		"--drain-spread=10ms"}, args...)...)
	awaitReady(t, n.admin)
	return n
}

func mistakesWithKeys(t *testing.T) []mistake {
	keys, entries := map[string]string{}, map[string]string{}
	for _, name := range []string{"good", "pattern", "scope", "removed", "expired", "prefix", "body"} {
		scopes, streams, expires := []string{"read", "create", "append"}, []string{"**"}, time.Time{}
		switch name {
		case "pattern":
			streams = []string{"other/**"}
		case "scope":
			scopes = scopes[:1]
		case "expired":
			expires = time.Now().Add(-2 * time.Hour)
		}
		keys[name], entries[name], _ = auth.NewExpiringAPIKey(name, scopes, streams, expires)
	}
	dir, kept := t.TempDir(), entries["good"]+entries["pattern"]+entries["scope"]+entries["expired"]+
		entries["prefix"]+entries["body"]
	n := launchNode(t, "--auth-keys", writeFileIn(t, dir, "keys.toml", kept+entries["removed"]), "--max-body-bytes=1KiB")
	url := "http://" + n.client + "/v1/stream/s"
	if status, _ := getWith(t, url, keys["removed"]); status != http.StatusNotFound {
		t.Fatalf("got status %d before the removal of the key", status)
	}
	writeFileIn(t, dir, "keys.toml", kept)
	return at(n, []mistake{
		{method: "PUT", url: url, credential: keys["good"]},
		{url: url, credential: "ms_RANDOMRANDOM"},
		{url: "http://" + n.client + "/RANDOM"},
		{url: url, credential: keys["pattern"], want: `"pattern": the credential has the scope, but not for these streams`},
		{method: "PUT", url: url, credential: keys["scope"], want: `to create with the credential "scope": the credential lacks the scope`},
		{url: url, credential: keys["removed"], want: `"removed": the key was removed`},
		{url: url, credential: keys["expired"], want: `"expired": the key has expired`},
		{url: url, credential: keys["good"] + "A", want: "repeat an API key that this node does not have"},
		{url: url, want: "the request has no credential"},
		{url: "http://" + n.client + "/api/v1/stream/s", credential: keys["prefix"], want: `"prefix": the path has a prefix`},
		{method: "POST", url: url, credential: keys["body"], body: strings.Repeat("x", 2000), want: "too large, see limits.max_body_bytes"},
	})
}

func mistakesWithPorts(t *testing.T) []mistake {
	n := launchNode(t, "--cors-origins=https://app.example", "--max-header-bytes=8KiB")
	url := "http://" + n.client + "/v1/stream/s"
	preflight := func(origin, headers string) []string {
		return []string{"Origin", origin, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", headers}
	}
	return at(n, []mistake{
		{method: "OPTIONS", url: url, header: preflight("https://app.example", "authorization,traceparent")},
		{method: "OPTIONS", url: url, header: preflight("https://RANDOM.example", "")},
		{url: "http://" + n.peer + "/RANDOM"},
		{url: "http://" + n.admin + "/RANDOM"},
		{url: "http://" + n.peer + "/v1/stream/s", want: "at the peer port"},
		{url: "http://" + n.admin + "/v1/stream/s", want: "at the admin port"},
		{url: "https://" + n.client + "/v1/stream/s", want: "they use TLS, but the port expects plain HTTP"},
		{url: url, header: []string{"Host", "streams.example"}, want: `the host name "streams.example" is unknown`},
		{url: url, header: []string{"Cookie", strings.Repeat("x", 16<<10)}, want: "limits.max_header_bytes"},
		{method: "OPTIONS", url: url, header: preflight("https://new.example", ""), want: `"https://new.example": http.cors_origins lacks`},
		{method: "POST", url: url, header: []string{"Origin", "https://form.example"}, want: `"https://form.example": pages of this origin`},
		{method: "OPTIONS", url: url, header: preflight("https://app.example", "x-real-ip"), want: `ask for the header "x-real-ip"`},
	})
}

func mistakesWithTLS(t *testing.T) []mistake {
	ca := newAuthority(t)
	n := launchNode(t, newTLSDir(t, ca).args("mtls")...)
	url, own, foreign := "https://"+n.client+"/v1/stream/s", ca.pair(), newAuthority(t).pair()
	with := func(pair tls.Certificate) func(*tls.Config) {
		return func(c *tls.Config) {
			c.RootCAs.AddCert(ca.Cert)
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
	}
	return at(n, []mistake{
		{url: url, tls: with(own)},
		{url: "http://" + n.client + "/RANDOM"},
		{url: "http://" + n.client + "/v1/stream/s", want: "they use plain HTTP, but the port expects TLS"},
		{url: url, want: "the clients refuse the certificate of this node"},
		{url: url, tls: with(tls.Certificate{}), want: "they have no client certificate"},
		{url: url, tls: with(foreign), want: "this node does not trust it"},
	})
}

func mistakesWithTokens(t *testing.T) []mistake {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Cleanup(service.Close)
	secret := func(fill string) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: []byte(strings.Repeat(fill, 32))})
	}
	signed := func(fill string, claims map[string]any) string {
		token, err := auth.SignJWT(secret(fill), "", claims)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	token := func(fill, issuer, audience string, expires int) string {
		return signed(fill, map[string]any{"iss": issuer, "aud": audience, "exp": expires, "sub": "ann", "streams": "s", "scopes": "read"})
	}
	n := launchNode(t, "--auth-jwt-key", writeFileIn(t, t.TempDir(), "key.pem", string(secret("a"))), "--auth-jwt-algorithms=HS256",
		"--auth-jwt-issuer=login", "--auth-jwt-audience=app", "--auth-forward", service.URL)
	url, later := "http://"+n.client+"/v1/stream/s", 4102444800
	return at(n, []mistake{
		{url: url, credential: token("a", "login", "app", later)},
		{url: url, credential: token("a", "login", "app", 1)},
		{url: url, credential: signed("a", map[string]any{"iss": "login", "aud": "app", "exp": 1, "sub": "job", "server": true}),
			want: `"job": their tokens are refused, because they have expired`},
		{url: url, credential: "RANDOM"},
		{url: url, credential: token("a", "other", "app", later), want: "auth.jwt.issuer"},
		{url: url, credential: token("a", "login", "other", later), want: "auth.jwt.audience"},
		{url: url, credential: token("b", "login", "app", later), want: "another key or secret"},
		{url: url, credential: "session", want: "the authorisation service refuses them"},
	})
}

func at(n brokenWay, mistakes []mistake) []mistake {
	for i := range mistakes {
		mistakes[i].node = n.admin
	}
	return mistakes
}

// TestDoctorNamesBrokenWaysOfClients makes all mistakes at once, because each must last for a quarter of a minute.
func TestDoctorNamesBrokenWaysOfClients(t *testing.T) {
	tiers.Require(t, tiers.CI)
	t.Parallel()
	mistakes := slices.Concat(mistakesWithKeys(t), mistakesWithPorts(t), mistakesWithTLS(t), mistakesWithTokens(t))
	var missing []string
	for end := time.Now().Add(4 * readyWithin); time.Now().Before(end); time.Sleep(time.Second) {
		for i, m := range mistakes {
			for range 3 {
				m.send(t, net.IPv4(127, 0, 1, byte(i+1)))
			}
		}
		findings := map[string][]doctor.Finding{}
		missing = nil
		for _, m := range mistakes {
			if _, ok := findings[m.node]; !ok {
				findings[m.node] = failedAttempts(t, m.node)
			}
			isNamed := func(f doctor.Finding) bool { return f.Level == doctor.Warning && strings.Contains(f.Message, m.want) }
			if i := slices.IndexFunc(findings[m.node], isNamed); m.want != "" && i < 0 {
				missing = append(missing, m.want)
			} else if m.want != "" {
				findings[m.node] = slices.Delete(findings[m.node], i, i+1)
			}
		}
		for _, unexpected := range findings {
			if len(unexpected) > 0 {
				t.Fatalf("got %+v", unexpected)
			}
		}
		if len(missing) == 0 {
			return
		}
	}
	t.Fatalf("doctor does not name %q", missing)
}

// failedAttempts returns the findings of doctor about clients.
func failedAttempts(t *testing.T, admin string) []doctor.Finding {
	out, errs, _ := runWith(t, []string{wire.TokenVariable + "=" + diagToken}, "doctor", "--json", "--url", admin)
	var report doctorReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || strings.Contains(out, "ms_") {
		t.Fatalf("got the error %v, or a key: %s%s", err, out, errs)
	}
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return f.Condition != "attempts_fail" })
}
