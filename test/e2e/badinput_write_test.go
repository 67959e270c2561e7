package e2e

import (
	"strings"

	"mainstem/test/harness"
)

func badNames() map[string]invalidRequest {
	return map[string]invalidRequest{
		"name: empty":             {method: "PUT", target: "/v1/stream/", status: 400},
		"name: none":              {method: "PUT", target: "/v1/stream", status: 404},
		"name: dot segment":       {method: "PUT", target: "a/./b", status: 400},
		"name: dots":              {method: "PUT", target: "a/../b", status: 400},
		"name: escaped dots":      {method: "PUT", target: "a/%2e%2E/b", status: 400},
		"name: too long":          {method: "PUT", target: strings.Repeat("x", nameLimit+1), status: 414},
		"name: reserved":          {method: "PUT", target: "__ds/subscription/a", status: 404},
		"name: reserved, escaped": {method: "PUT", target: "%5F_ds/a", status: 404},
		"name: reserved, bare":    {method: "GET", target: "__ds", status: 404},
	}
}

func badCreates() map[string]invalidRequest {
	cases := map[string]invalidRequest{
		"create: both lifetimes": {method: "PUT", target: "bad/new",
			headers: []string{"Stream-TTL", "60", "Stream-Expires-At", "2100-01-01T00:00:00Z"}, status: 400},
		"create: TTL twice": {method: "PUT", target: "bad/new",
			headers: []string{"Stream-TTL", "60", "Stream-TTL", "60"}, status: 400},
		"create: other type": {method: "PUT", target: "bad/text",
			headers: []string{"Content-Type", "text/html", "Stream-Expires-At", badExpiresAt}, status: 409},
		"create: other lifetime": {method: "PUT", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-TTL", "60"}, status: 409},
		"create: other retention": {method: "PUT", target: "bad/text", headers: []string{"Content-Type", text,
			"Stream-Expires-At", badExpiresAt, "Stream-Retention-Bytes", "5"}, status: 409},
		"create: other expiry": {method: "PUT", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Expires-At", "2100-01-01T00:00:01Z"}, status: 409},
		"create: no lifetime": {method: "PUT", target: "bad/text", headers: []string{"Content-Type", text}, status: 409},
		"create: closed over open": {method: "PUT", target: "bad/text", headers: []string{"Content-Type", text,
			"Stream-Expires-At", badExpiresAt, "Stream-Closed", "true"}, status: 409},
		"create: open over closed":    {method: "PUT", target: "bad/closed", headers: []string{"Content-Type", text}, status: 409},
		"create: over a soft-deleted": {method: "PUT", target: "bad/gone", headers: []string{"Content-Type", text}, status: 409},
		"create: over the limit": {method: "PUT", target: "bad/new", headers: []string{"Content-Type", text},
			body: strings.Repeat("x", bodyLimit+1), status: 413},
		"create: encoded body": {method: "PUT", target: "bad/new",
			headers: []string{"Content-Type", text, "Content-Encoding", "br"}, body: "x", status: 415},
	}
	for _, ttl := range []string{"", "-1", "+1", "01", "1.0", "1e3", "abc", "99999999999999999999", "1 2", "0x10"} {
		cases["create: Stream-TTL "+ttl] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Stream-TTL", ttl}, status: 400}
	}
	for _, n := range []string{"", "0", "-1", "+1", "01", "1.0", "1e3", "abc", "99999999999999999999"} {
		cases["create: Stream-Retention-Bytes "+n] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Stream-Retention-Bytes", n}, status: 400}
		cases["create: Stream-Retention-Age "+n] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Stream-Retention-Age", n}, status: 400}
	}
	for _, at := range []string{"", "tomorrow", "2100-13-01T00:00:00Z", "2100-02-30T00:00:00Z", "2100-01-01T00:00:00",
		"2100-01", "2100-01-01 00:00:00", "4102444800", "2100-01-01T25:00:00Z"} {
		cases["create: Stream-Expires-At "+at] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Stream-Expires-At", at}, status: 400}
	}
	for _, kind := range []string{"text", "/", "text/", "/plain", "te xt/plain", ";charset=utf-8", strings.Repeat("x", 300) + "/y"} {
		cases["create: Content-Type "+kind] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Content-Type", kind}, status: 400}
	}
	for _, body := range []string{"{", "[1,", "[1,]", "nul", "{}{}", `{"a":01}`, "'a'", "\"\x01\"", "[1] x"} {
		cases["create: JSON "+body] = invalidRequest{method: "PUT", target: "bad/new",
			headers: []string{"Content-Type", "application/json"}, body: body, status: 400}
	}
	return cases
}

func badForks() map[string]invalidRequest {
	from := []string{"Stream-Forked-From", harness.StreamPath("bad/forked")}
	fork := func(status int, headers ...string) invalidRequest {
		return invalidRequest{method: "PUT", target: "bad/new",
			headers: append(headers[:len(headers):len(headers)], from...), status: status}
	}
	bare := func(status int, headers ...string) invalidRequest {
		return invalidRequest{method: "PUT", target: "bad/new", headers: headers, status: status}
	}
	cases := map[string]invalidRequest{
		"fork: of nothing":             bare(404, "Stream-Forked-From", harness.StreamPath("bad/no-such")),
		"fork: of a soft-deleted":      bare(409, "Stream-Forked-From", harness.StreamPath("bad/gone")),
		"fork: offset without source":  bare(400, "Stream-Fork-Offset", "-1"),
		"fork: sub-offset without":     bare(400, "Stream-Fork-Sub-Offset", "0"),
		"fork: other type":             fork(409, "Content-Type", "text/html"),
		"fork: offset beyond the tail": fork(400, "Stream-Fork-Offset", "{forked}_9999999999999999"),
		"fork: offset twice":           fork(400, "Stream-Fork-Offset", "-1", "Stream-Fork-Offset", "-1"),
		"fork: sub-offset, no offset":  fork(400, "Stream-Fork-Sub-Offset", "1"),
		"fork: sub-offset overshoots": fork(400, "Stream-Fork-Offset", "0000000000000000_0000000000000000",
			"Stream-Fork-Sub-Offset", "7"),
		"fork: source twice":        fork(400, "Stream-Forked-From", harness.StreamPath("bad/forked")),
		"fork: both lifetimes":      fork(400, "Stream-TTL", "60", "Stream-Expires-At", "2100-01-01T00:00:00Z"),
		"fork: over another stream": {method: "PUT", target: "bad/closed", headers: from, status: 409},
		"fork: same name, other source": {method: "PUT", target: "bad/fork",
			headers: []string{"Stream-Forked-From", harness.StreamPath("bad/json")}, status: 409},
		"fork: same name, other offset": {method: "PUT", target: "bad/fork",
			headers: append([]string{"Stream-Fork-Offset", "0000000000000000_0000000000000000"}, from...), status: 409},
		"fork: plain over a fork's name": {method: "PUT", target: "bad/fork",
			headers: []string{"Content-Type", "text/html"}, status: 409},
	}
	for _, source := range []string{"", "bad/forked", "/elsewhere/bad/forked", "/v1/stream", "/v1/stream/",
		"/v1/stream/../x", "/v1/stream/%zz"} {
		cases["fork: source "+source] = bare(400, "Stream-Forked-From", source)
	}
	for _, offset := range []string{"", "abc", "0_0", "-2", "0000000000000000", "0000000000000000-0000000000000000",
		"0000000000000000_000000000000000x"} {
		cases["fork: offset "+offset] = fork(400, "Stream-Fork-Offset", offset)
	}
	for _, sub := range []string{"", "-1", "+1", "01", "1.5", "abc", "1e3", "99999999999999999999"} {
		cases["fork: sub-offset "+sub] = fork(400, "Stream-Fork-Offset", "0000000000000000_0000000000000000",
			"Stream-Fork-Sub-Offset", sub)
	}
	return cases
}

func badAppends() map[string]invalidRequest {
	cases := map[string]invalidRequest{
		"append: to nothing": {method: "POST", target: "bad/no-such", headers: []string{"Content-Type", text},
			body: "x", status: 404},
		"append: to a soft-deleted": {method: "POST", target: "bad/gone", headers: []string{"Content-Type", text},
			body: "x", status: 410},
		"append: label without a value": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Labels", "title"}, body: "x", status: 400},
		"append: label that is not UTF-8": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Labels", "title=%FF"}, body: "x", status: 400},
		"close: unknown reason": {method: "POST", target: "bad/text",
			headers: []string{"Stream-Closed", "true", "Stream-Close-Reason", "tired"}, status: 400},
		"append: reason without a close": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Close-Reason", "lease_expired"}, body: "x", status: 400},
		"append: only labels": {method: "POST", target: "bad/text", headers: []string{"Stream-Labels", "title=a"}, status: 400},
		"append: no type": {method: "POST", target: "bad/text", headers: []string{"Content-Type", ""},
			body: "x", status: 400},
		"append: other type": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", "text/html"}, body: "x", status: 409, want: []string{"Stream-Closed", ""}},
		"append: no type at all": {method: "POST", target: "bad/text", body: "x", status: 400},
		"append: no body":        {method: "POST", target: "bad/text", headers: []string{"Content-Type", text}, status: 400},
		"append: no body, invalid close": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Closed", "yes"}, status: 400},
		"append: over the limit": {method: "POST", target: "bad/text", headers: []string{"Content-Type", text},
			body: strings.Repeat("x", bodyLimit+1), status: 413},
		"append: closed": {method: "POST", target: "bad/closed", headers: []string{"Content-Type", text},
			body: "x", status: 409, want: []string{"Stream-Closed", "true"}},
		"append: closed, other type": {method: "POST", target: "bad/closed",
			headers: []string{"Content-Type", "text/html"}, body: "x", status: 409, want: []string{"Stream-Closed", "true"}},
		"append: close again with body": {method: "POST", target: "bad/closed",
			headers: []string{"Content-Type", text, "Stream-Closed", "true"}, body: "x", status: 409,
			want: []string{"Stream-Closed", "true"}},
		"append: sequence repeated": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Seq", "m"}, body: "x", status: 409, want: []string{"Stream-Closed", ""}},
		"append: lower sequence": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Seq", "a"}, body: "x", status: 409},
		"append: If-Match other offset": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "If-Match", `"0000000000000001_0000000000000001"`}, body: "x", status: 412},
		"append: sequence twice": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Seq", "y", "Stream-Seq", "z"}, body: "x", status: 400},
		"append: invalid TTL to create": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Stream-Create", "ttl=1h"}, body: "x", status: 400},
		"append: encoded body": {method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "Content-Encoding", "br"}, body: "x", status: 415},
	}
	for tag, status := range map[string]int{"": 400, "x": 400, `"0000000000000001_0000000000000001`: 400,
		"0000000000000001_0000000000000001": 400, `"-1" "-1"`: 400, `*, "-1"`: 400,
		`""`: 412, `"x"`: 412, `W/"0000000000000001_0000000000000001"`: 412, `"now"`: 412, `"x", "y"`: 412} {
		cases["append: If-Match "+tag] = invalidRequest{method: "POST", target: "bad/text",
			headers: []string{"Content-Type", text, "If-Match", tag}, body: "x", status: status}
	}
	for _, body := range []string{"[]", "[ ]", "{", "[1,", "[1,]", "nul", "1 2", "[]x", `{"a":}`, "\xff"} {
		cases["append: JSON "+body] = invalidRequest{method: "POST", target: "bad/json",
			headers: []string{"Content-Type", "application/json"}, body: body, status: 400}
	}
	return cases
}

func badProducers() map[string]invalidRequest {
	post := func(status int, headers ...string) invalidRequest {
		return invalidRequest{method: "POST", target: "bad/text",
			headers: append([]string{"Content-Type", text}, headers...), body: "x", status: status}
	}
	cases := map[string]invalidRequest{
		"producer: id alone":       post(400, "Producer-Id", "p"),
		"producer: epoch alone":    post(400, "Producer-Epoch", "0"),
		"producer: seq alone":      post(400, "Producer-Seq", "0"),
		"producer: no seq":         post(400, "Producer-Id", "p", "Producer-Epoch", "0"),
		"producer: no epoch":       post(400, "Producer-Id", "p", "Producer-Seq", "0"),
		"producer: no id":          post(400, "Producer-Epoch", "0", "Producer-Seq", "0"),
		"producer: empty id":       post(400, producerHeaders("", "0", "0")...),
		"producer: id too long":    post(400, producerHeaders(strings.Repeat("p", 1025), "0", "0")...),
		"producer: id twice":       post(400, append(producerHeaders("p", "0", "0"), "Producer-Id", "q")...),
		"producer: epoch twice":    post(400, append(producerHeaders("p", "0", "0"), "Producer-Epoch", "0")...),
		"producer: seq twice":      post(400, append(producerHeaders("p", "0", "0"), "Producer-Seq", "0")...),
		"producer: unknown, gap":   post(409, producerHeaders("fresh", "0", "5")...),
		"producer: gap":            post(409, producerHeaders("known", "4", "7")...),
		"producer: old epoch":      post(403, producerHeaders("known", "3", "1")...),
		"producer: new epoch at 1": post(400, producerHeaders("known", "5", "1")...),
	}
	for _, number := range []string{"", "-1", "+1", "1.5", "abc", "1e3", "9007199254740992", "99999999999999999999"} {
		cases["producer: epoch "+number] = post(400, producerHeaders("p", number, "0")...)
		cases["producer: seq "+number] = post(400, producerHeaders("p", "0", number)...)
	}
	gap := cases["producer: gap"]
	gap.want = []string{"Producer-Expected-Seq", "1", "Producer-Received-Seq", "7", "Stream-Closed", ""}
	cases["producer: gap"] = gap
	fenced := cases["producer: old epoch"]
	fenced.want = []string{"Producer-Epoch", "4"}
	cases["producer: old epoch"] = fenced
	return cases
}
