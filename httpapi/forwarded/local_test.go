package forwarded

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"mainstem/auth"
)

func TestRequestsForOtherMachinesAreRecognised(t *testing.T) {
	cases := map[string]bool{ // Each key has the lines of a header.
		"":                                  false,
		"Via: 1.1 vite":                     false,
		"X-Forwarded-For: ":                 false,
		"X-Forwarded-For: 127.0.0.1, ::1":   false,
		"X-Forwarded-For: ::ffff:127.0.0.1": false,
		"X-Forwarded-For: 127.0.0.1:5173":   false,
		"X-Real-IP: unix:":                  false,
		"X-Forwarded-Host: localhost:3000":  false,
		"X-Forwarded-Host: own.example":     false,
		`Forwarded: for="[::1]:80";by=_a`:   false,
		"Forwarded: proto=https":            false,
		"X-Forwarded-For: ::1\nX-Forwarded-Host: dev.example.com": false,

		"X-Forwarded-For: 203.0.113.7":                                         true,
		"X-Forwarded-For: 127.0.0.1, 203.0.113.7":                              true,
		"X-Forwarded-For: 203.0.113.7, 127.0.0.1":                              true,
		"X-Forwarded-For: unknown":                                             true,
		"X-Real-IP: 10.203.0.113":                                              true,
		"CF-Connecting-IP: 2001:db8::1":                                        true,
		"True-Client-IP: 203.0.113.7":                                          true,
		"X-Forwarded-Host: streams.example.com":                                true,
		"Forwarded: host=streams.example.com":                                  true,
		"Forwarded: For=_hidden":                                               true,
		`Forwarded: for=::1;a=", for=203.0.113.7`:                              true,
		"X-Forwarded-For: ::1\nX-Real-IP: 203.0.113.7":                         true,
		"X-Forwarded-For: ::1\nX-Forwarded-For: 203.0.113.7":                   true,
		"X-Forwarded-For: 203.0.113.7" + strings.Repeat(",::1,127.0.0.1", 100): true,
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		address, _, _ := strings.Cut(a.String(), "/")
		cases["X-Forwarded-For: "+address] = false
	}
	for lines, want := range cases {
		h := http.Header{}
		for line := range strings.SplitSeq(lines, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			h.Add(name, value)
		}
		if got := IsForOtherMachine(h, auth.Hosts{"own.example"}); got != want {
			t.Errorf("%q: got %v, want %v", lines, got, want)
		}
	}
}
