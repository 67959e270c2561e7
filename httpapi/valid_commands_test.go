package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

// inputs generates request fields with lengths and numbers at their limits, some of them above.
type inputs struct{ *rand.Rand }

func (in inputs) pick(values ...string) string { return values[in.IntN(len(values))] }

// text returns a text of up to limit+1 bytes that consists of the given parts.
func (in inputs) text(limit int, parts ...string) string {
	size := limit - 2 + in.IntN(4)
	if in.IntN(2) == 0 {
		size = 1 + in.IntN(20)
	}
	frequent := in.pick(parts...)
	var b strings.Builder
	for {
		part := frequent
		if in.IntN(8) == 0 {
			part = in.pick(parts...)
		}
		if b.Len()+len(part) > size {
			return b.String()
		}
		b.WriteString(part)
	}
}

// path returns an escaped stream name.
func (in inputs) path() string {
	return "n" + in.text(1023, "a", "/", ".", "*", "~", "%2F", "%2f", "%41", "%2A", "%2E", "%7C", "%7c", "%C3%A9", "%00", "%25")
}

// plainPath returns a stream path as JSON bodies have it. Escaping makes it longer.
func (in inputs) plainPath() string {
	return in.pick("", "/", "//") + "n" + in.text(in.number(340, 1023), "a", "|", " ", "é", "<", "\u2028", "/", "%2A", "%7c", "%61")
}

// pattern returns a pattern of up to four segments that have the limit together, before or after
// they are escaped.
func (in inputs) pattern() string {
	segments := make([]string, 1+in.IntN(4))
	for i := range segments {
		segments[i] = in.text(in.number(340, 1020)/len(segments), "a", "|", "é", "%2A", "%7c", "%61")
	}
	return strings.Join(segments, in.pick("/", "//", "/*/", "/**/", "/**/**/")) + in.pick("", "/*", "/**")
}

func (in inputs) number(values ...int) int { return values[in.IntN(len(values))] }

func (in inputs) integer() string {
	return in.pick("0", "1", "007", "9007199254", "9007199255", "9007199254740991", "9007199254740992", "18446744073709551615")
}

func (in inputs) offset() string {
	return in.pick("0000000000000000_0000000000000000", "0000000000000001_0000000000000001", "9999999999999999_9999999999999999")
}

func (in inputs) contentType() string {
	return in.pick("text/plain", "application/json", "Application/JSON ; charset=utf-8", " text/plain\t", "\u00a0text/plain\u0085",
		in.text(255, "a", "/", "+")+"/x", "text/plain;"+in.text(244, "a", " ", "\t", "é", "\xff", ";", "\u00a0"))
}

func (in inputs) body() string {
	return in.pick("", "1", " [1 , [ ], {}] ", "[]", `"é"`, "[[1,2]]", "x")
}

// some returns each of the given pairs of header and value with a probability of one half.
func (in inputs) some(parseSSE ...string) (headers []string) {
	for i := 0; i < len(parseSSE); i += 2 {
		if in.IntN(2) == 0 {
			headers = append(headers, parseSSE[i], parseSSE[i+1])
		}
	}
	return headers
}

func (in inputs) create() (method, target, body string, headers []string) {
	headers = in.some("Content-Type", in.contentType(), "Stream-Retention-Bytes", in.integer(),
		"Stream-Retention-Age", in.integer(), "Stream-Closed", "true")
	switch in.IntN(3) {
	case 0:
		headers = append(headers, "Stream-Ttl", in.integer())
	case 1:
		headers = append(headers, "Stream-Expires-At", in.pick(
			"0000-01-01T00:00:00+23:59", "1970-01-01T00:00:00Z", "9999-12-31T23:59:59-23:59",
			"2100-01-01T00:00:00."+in.text(2000, "1", "9")+"Z"))
	}
	if in.IntN(3) == 0 {
		headers = append(headers, "Stream-Forked-From", "/v1/stream/"+in.path(), "Stream-Fork-Offset", in.offset())
		headers = append(headers, in.some("Stream-Fork-Sub-Offset", in.integer())...)
	}
	return "PUT", "/v1/stream/" + in.path(), in.body(), headers
}

func (in inputs) append() (method, target, body string, headers []string) {
	headers = append(in.some("Stream-Seq", in.text(1024, "a", "é", "\xff"), "Stream-Closed", "true", "If-Match",
		`"`+in.offset()+`"`),
		"Content-Type", in.contentType())
	if in.IntN(2) == 0 {
		headers = append(headers, "Producer-Id", in.text(1024, "a", "é", "\xff", " "),
			"Producer-Epoch", in.integer(), "Producer-Seq", in.integer())
	}
	return "POST", "/v1/stream/" + in.path(), in.body(), headers
}

func (in inputs) remove() (method, target, body string, headers []string) {
	switch in.IntN(3) {
	case 0:
		return "DELETE", "/v1/stream/" + in.path(), "", nil
	case 1:
		return "PATCH", "/v1/stream/" + in.path(), "", []string{"Stream-Erase", "true"}
	}
	return "PATCH", "/v1/stream/" + in.path(), "", []string{"Stream-Earliest-Offset", in.offset()}
}

// subscription returns a request about subscriptions. token belongs to the subscription p.
func (in inputs) subscription(token string) (method, target, body string, headers []string) {
	id := subscriptionsPath + url.PathEscape(in.text(256, "a", "é", " ", "/", "\u0085", "\u2028"))
	fields := map[string]any{"streams": []string{in.plainPath(), in.plainPath()}}
	switch in.IntN(6) {
	case 0:
		return "DELETE", id + "/streams/" + url.PathEscape(in.plainPath()), "", nil
	case 1:
		method, target = "POST", id+"/streams"
	case 2:
		fields = map[string]any{
			"wake_id": in.text(5000, "w", "é"), "generation": in.Uint64(),
			"acks": []any{map[string]string{"stream": in.plainPath(), "offset": in.offset()}},
		}
		method, target, headers = "POST", subscriptionsPath+"p/ack", []string{"Authorization", token}
	case 3:
		ack := map[string]any{"stream": in.plainPath(), "lease": in.Uint64(), "next_index": 0, "error": in.text(257, "a", "é", "\xff", "<")}
		fields = map[string]any{"worker": in.text(256, "w", "é", "\x00"), "wait_ms": 0, "acks": []any{ack}}
		method, target = "POST", subscriptionsPath+"p/fetch"
	default:
		fields["type"], fields["wake_stream"] = in.pick("webhook", "pull-wake", "fetch"), in.plainPath()
		fields["webhook"] = map[string]string{"url": "https://h/" + in.text(2038, "a", "é", "&", "\u2028")}
		fields["description"] = in.text(4096, "a", "é", "<", "\x00")
		fields["lease_ttl_ms"] = in.number(1000, 600_000)
		if in.IntN(2) == 0 {
			fields["pattern"] = in.pattern()
		}
		if in.IntN(4) == 0 {
			delete(fields, "streams")
		}
		method, target = "PUT", id
	}
	encoded, err := json.Marshal(fields)
	if err != nil {
		panic(err)
	}
	return method, target, string(encoded), headers
}

// TestRequestsAtTheLimitsMakeValidCommands sends requests with random values at the limits. The
// node of these tests fails if a command is invalid, and the server then responds with 503.
func TestRequestsAtTheLimitsMakeValidCommands(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n, s, token, _, _ := newClaimedSubscription(t)
	in := inputs{rand.New(rand.NewPCG(1, 2))}
	for range 3000 {
		var method, target, body string
		var headers []string
		switch in.IntN(5) {
		case 0:
			method, target, body, headers = in.create()
		case 1:
			method, target, body, headers = in.append()
		case 2:
			method, target, body, headers = in.remove()
		default:
			method, target, body, headers = in.subscription(token)
		}
		if a := do(s, method, target, body, headers...); a.status >= 500 {
			t.Fatalf("got %d %s for %s %s with headers %q and body %q", a.status, a.text(), method, target, headers, body)
		}
	}
	made := map[string]int{}
	for _, c := range n.submitted {
		kind := fmt.Sprintf("%T", c)
		if control, ok := c.(stream.SubscriptionCommand); ok {
			decoded, err := subs.DecodeCommand(control.Encoded)
			if err != nil {
				t.Fatal(err)
			}
			kind = fmt.Sprintf("%T", decoded)
		}
		made[kind]++
	}
	t.Logf("commands: %v", made)
	for _, kind := range []string{
		"stream.Create", "stream.Append", "stream.Delete", "stream.Erase", "stream.Trim",
		"subs.Create", "subs.AddStreams", "subs.RemoveStream", "subs.Ack", "subs.Fetch",
	} {
		if made[kind] < 50 {
			t.Errorf("the requests caused %d commands of type %s, want at least 50", made[kind], kind)
		}
	}
}
