package auth

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
)

func TestHostsRejectNamesThatAWebsiteCanOwn(t *testing.T) {
	hosts := Hosts{"a.example", "*.b.example"}
	for host, want := range map[string]bool{
		"": true, "localhost:4437": true, "10.0.0.1:80": true, "[::1]:80": true, "[::ffff:10.0.0.1]": true,
		"mainstem-1": true, "m.default.svc": true, "m.default.svc.cluster.local.:4437": true,
		"host.docker.internal": true, "A.Example:80": true, "x.y.b.example": true,
		"localhost.:4437": true, "m.test": true,
		"evil.example": false, "evil.example.": false, "xa.example": false, "xb.example": false,
		"127.0.0.1.evil.example": false, "localhost.evil.example": false, "a.example.evil.example": false,
	} {
		rejection := hosts.Check(&http.Request{Host: host})
		if (rejection == nil) != want || !want && !strings.Contains(rejection.Detail, "http.allowed_hosts") {
			t.Fatalf("%q: got %v, want accepted: %v", host, rejection, want)
		}
		if hosts.Check(&http.Request{Host: host, TLS: &tls.ConnectionState{}}) != nil ||
			(Hosts{"*"}).Check(&http.Request{Host: host}) != nil {
			t.Fatalf("%q is rejected with TLS or with *", host)
		}
	}
}
