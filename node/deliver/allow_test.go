package deliver

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

func allowList(t *testing.T, entries string) (l AllowList) {
	t.Helper()
	for s := range strings.FieldsSeq(entries) {
		entry, err := ParseTarget(s)
		if err != nil {
			t.Fatal(err)
		}
		l = append(l, entry)
	}
	return l
}

func TestInvalidTargetsAreRejected(t *testing.T) {
	for _, s := range []string{"", "*", "*.a", "http://a", "a/b", "a:", ":80", "a:0", "a:65536", "u@a", "127.1",
		"10.0.0.0/33", "169.254.169.254", "[fe80::1]:80", "fd12::1%eth0", "::ffff:10.0.0.1", "::ffff:0:0/96",
		strings.Repeat("a.", 128)} {
		if _, err := ParseTarget(s); err == nil {
			t.Fatalf("%q is accepted", s)
		}
	}
}

func TestURLsOfListedTargets(t *testing.T) {
	for entries, urls := range map[string]map[string]bool{
		"":               {"http://a": false, "https://10.0.0.1": false},
		"A":              {"http://a:1": true, "https://A": true, "http://b.a": false, "http://a.": false},
		"a:80":           {"http://a": true, "https://a": false, "http://a:81": false, "https://example.com": true},
		"[fd12::1]:80":   {"http://[fd12:0::1]": true, "http://[fd12::2]": false},
		"10.0.0.0/8":     {"http://10.0.0.1": true, "http://a": true, "http://8.8.8.8": false},
		"0.0.0.0/0 ::/0": {"http://169.254.169.254": false, "https://[fd00:ec2::254]": false},
	} {
		for raw, want := range urls {
			err := allowList(t, entries).checkURL(raw, false)
			if (err == nil) != want || err != nil && !strings.Contains(err.Error(), "webhooks.allow") {
				t.Fatalf("%s with %q: got %v, want accepted = %v", raw, entries, err, want)
			}
		}
	}
	for _, raw := range []string{"ftp://a", "http://u@a", "http://2852039166", "http://[::ffff:169.254.169.254]"} {
		if allowList(t, "a 0.0.0.0/0 ::/0").checkURL(raw, true) == nil {
			t.Fatalf("%s is accepted", raw)
		}
	}
}

func TestListedTargetsAreCheckedForEachConnection(t *testing.T) {
	for scheme, start := range map[string]func(*httptest.Server){
		"http": (*httptest.Server).Start, "https": (*httptest.Server).StartTLS,
	} {
		server, _ := target(t, start, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
		})
		roots := x509.NewCertPool()
		if scheme == "https" {
			roots.AddCert(server.Certificate())
		}
		host, names := "example.com:"+portOf(t, server), serveNames()
		newSender := func(entries string) *httpSender {
			return newHTTPSender(Config{Allow: allowList(t, entries), AllowInsecure: true,
				Resolver: names.resolver(t), TLS: &tls.Config{RootCAs: roots}}.withDefaults())
		}
		expect := func(s *httpSender, address string, want result) {
			t.Helper()
			names.setAddresses(address)
			if got, err := s.send(t.Context(), scheme+"://"+host, nil, "", noAddress); got != want {
				t.Fatalf("%s to %s with %v: %s (%v), want %s", scheme, address, s.allow, got, err, want)
			}
		}
		// Addresses of other machines are only checked, so that a fault of the check connects to none of them.
		expectRefusal := func(s *httpSender, address string) {
			t.Helper()
			a, check := netip.MustParseAddr(address), checkPublic
			if scheme == "http" {
				check = rejectPlainHTTP
			}
			err := s.allow.checkAddress("example.com", urlPort(&url.URL{Host: host}), a, check(a))
			if !errors.Is(err, errAddress) {
				t.Fatalf("%s to %s with %v: got %v, want a refusal", scheme, address, s.allow, err)
			}
		}
		for _, entries := range []string{"example.com", host, "127.0.0.1/32", "0.0.0.0/0 ::/0"} {
			s := newSender(entries)
			expect(s, "127.0.0.1", resultAccepted)
			expect(s, "0.0.0.0", resultAddress)
			expect(s, "::", resultAddress)
			for _, address := range []string{"169.254.169.254", "::ffff:169.254.169.254", "100.100.100.200",
				"168.63.129.16", "192.0.0.192", "fe80::1", "fd00:ec2::254", "fd20:ce::254",
				"64:ff9b::a9fe:a9fe", "2002:a9fe:a9fe::", "::a9fe:a9fe"} {
				expectRefusal(s, address)
			}
		}
		s := newSender("10.0.0.0/8 example.com:1 other.example.com")
		expect(s, "127.0.0.1", resultAddress)
		if scheme == "http" {
			expectRefusal(s, "8.8.8.8")
		}
	}
}
