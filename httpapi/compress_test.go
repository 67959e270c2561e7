package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"

	"mainstem/httpapi"
)

func tokens(n int) string {
	messages := make([]string, n)
	for i := range messages {
		messages[i] = fmt.Sprintf(`{"type":"text-delta","id":"a","delta":"word %d"}`, i)
	}
	return "[" + strings.Join(messages, ",") + "]"
}

func noise(n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return string(b)
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

// decodedBody returns the body of a response as a client sees it.
func decodedBody(res *response) (string, error) {
	if got := res.header.Get("Content-Length"); got != strconv.Itoa(res.body.Len()) {
		return "", fmt.Errorf("got Content-Length %s for %d bytes", got, res.body.Len())
	}
	var r io.Reader = strings.NewReader(res.body.String())
	var err error
	switch res.header.Get("Content-Encoding") {
	case "gzip":
		r, err = gzip.NewReader(r)
	case "zstd":
		r, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
	}
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(r)
	return string(text), err
}

func wantDecoded(t *testing.T, res *response, want string) {
	t.Helper()
	if got, err := decodedBody(res); err != nil || got != want {
		t.Errorf("got %d decoded bytes and error %v, want the %d stored bytes", len(got), err, len(want))
	}
}

func TestReadsUseThePreferredCoding(t *testing.T) {
	s, body := newNode(t).serve(httpapi.Config{}), tokens(3000)
	do(s, http.MethodPut, "/v1/stream/s", body, "Content-Type", "application/json").want(t, 201)
	for accepted, want := range map[string]string{
		"": "", "br": "", "identity": "", "gzip": "gzip", "GZip": "gzip", "*": "gzip", "zstd": "zstd",
		"gzip, deflate, br, zstd": "zstd", "zstd;q=0.5, gzip": "gzip", "gzip;q=0": "", "gzip; q=0.0, *": "",
		"*;q=0": "", "gzip;q=0.1, identity": "", "gzip;q=NaN": "", "zstd;q=x, gzip ; q=0.2": "gzip",
	} {
		for _, query := range []string{"?offset=-1", "?offset=-1&live=long-poll"} {
			res := do(s, http.MethodGet, "/v1/stream/s"+query, "", "Accept-Encoding", accepted)
			res.want(t, 200, "Content-Encoding", want, "Vary", "Origin, Accept-Encoding")
			wantDecoded(t, res, body)
			if want != "" && res.body.Len() > len(body)/10 {
				t.Errorf("%s leaves %d of %d bytes", want, res.body.Len(), len(body))
			}
		}
	}
	do(s, http.MethodGet, "/v1/stream/s", "", "Authorization", "Bearer x").want(t, 200,
		"Vary", "Origin, Authorization, Cookie, Accept-Encoding")
}

func TestBinaryDataGetsZstdOnlyIfTheClientPrefersIt(t *testing.T) {
	s, body := newNode(t).serve(httpapi.Config{}), tokens(400)
	do(s, http.MethodPut, "/v1/stream/s", body, "Content-Type", "application/octet-stream").want(t, 201)
	for accepted, want := range map[string]string{"gzip, deflate, br, zstd": "gzip", "zstd": "zstd", "gzip;q=0.9, zstd": "zstd"} {
		res := do(s, http.MethodGet, "/v1/stream/s", "", "Accept-Encoding", accepted)
		res.want(t, 200, "Content-Encoding", want)
		wantDecoded(t, res, body)
		do(s, http.MethodGet, "/v1/stream/s?offset=0000000000000001_0000000000000000", "",
			"Accept-Encoding", accepted, "If-None-Match", res.header.Get("Etag")).want(t, 304)
	}
}

func TestSomeReadsAreNotCompressed(t *testing.T) {
	text := strings.Repeat("text ", 5000)
	for name, c := range map[string]struct {
		cfg        httpapi.Config
		body, vary string
	}{
		"small":                {body: text[:14<<10-1]},
		"random":               {body: noise(50_000), vary: "Accept-Encoding"},
		"random after a text":  {body: text[:4096] + noise(100_000), vary: "Accept-Encoding"},
		"disabled":             {cfg: httpapi.Config{DisableCompression: true}, body: text},
		"no memory for a copy": {cfg: httpapi.Config{OutgoingBytesMax: 126_000}, body: text + noise(100_000), vary: "Accept-Encoding"},
	} {
		t.Run(name, func(t *testing.T) {
			c.cfg.CORSOrigins = anyOrigin
			s := newNode(t).serve(c.cfg)
			do(s, http.MethodPut, "/v1/stream/s", c.body, "Content-Type", "application/octet-stream").want(t, 201)
			plain := do(s, http.MethodGet, "/v1/stream/s", "")
			for _, coding := range []string{"gzip", "zstd"} {
				res := do(s, http.MethodGet, "/v1/stream/s", "", "Accept-Encoding", coding)
				res.want(t, 200, "Content-Encoding", "", "Vary", c.vary, "Etag", plain.header.Get("Etag"))
				wantDecoded(t, res, c.body)
			}
		})
	}
}

func TestCompressionBeginsAt14KiB(t *testing.T) {
	s, body := newNode(t).serve(httpapi.Config{}), strings.Repeat("x", 14<<10)
	do(s, http.MethodPut, "/v1/stream/s", body, "Content-Type", "text/plain").want(t, 201)
	res := do(s, http.MethodGet, "/v1/stream/s", "", "Accept-Encoding", "gzip")
	res.want(t, 200, "Content-Encoding", "gzip")
	wantDecoded(t, res, body)
}

func TestEachCodingHasItsOwnETag(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, http.MethodPut, "/v1/stream/s", tokens(400), "Content-Type", "application/json").want(t, 201)
	get := func(coding, tag string) *response {
		return do(s, http.MethodGet, "/v1/stream/s", "", "Accept-Encoding", coding, "If-None-Match", tag)
	}
	tags := map[string]string{}
	for _, coding := range []string{"identity", "gzip", "zstd"} {
		tags[coding] = get(coding, `"other"`).header.Get("Etag")
	}
	for accepted := range tags {
		for stored, tag := range tags {
			if stored == accepted || stored == "identity" {
				get(accepted, tag).want(t, 304, "Etag", tag, "Vary", "Origin, Accept-Encoding", "Content-Encoding", "")
			} else {
				get(accepted, tag).want(t, 200, "Etag", tags[accepted])
			}
		}
	}
	do(s, http.MethodPost, "/v1/stream/s", "1", "Content-Type", "application/json").want(t, 204)
	get("gzip", tags["gzip"]).want(t, 200, "Content-Encoding", "gzip")
}

func TestConcurrentReadersGetTheirOwnCompressedData(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	var readers sync.WaitGroup
	for i := range 24 {
		path, body := "/v1/stream/"+strconv.Itoa(i), tokens(400+200*i)
		do(s, http.MethodPut, path, body, "Content-Type", "application/json").want(t, 201)
		readers.Go(func() {
			for _, coding := range []string{"gzip", "zstd", "gzip"} {
				wantDecoded(t, do(s, http.MethodGet, path, "", "Accept-Encoding", coding), body)
			}
		})
	}
	readers.Wait()
	if !strings.Contains(s.MetricsText(), "mainstem_outgoing_bytes 0\n") {
		t.Error("the readers have not released their memory")
	}
}

func TestGzipBodies(t *testing.T) {
	const limit = 100_000
	text := strings.Repeat("x", limit)
	damaged := []byte(gzipped("text"))
	damaged[len(damaged)-5] ^= 1
	for name, c := range map[string]struct {
		body, stored string
		status       int
	}{
		"at the limit":        {gzipped(text), text, 204},
		"random at the limit": {gzipped(noise(limit)), noise(limit), 204},
		"two members":         {gzipped("a") + gzipped("b"), "ab", 204},
		"above the limit":     {gzipped(text + "x"), "", 413},
		"many empty members":  {strings.Repeat(gzipped(""), 6000) + gzipped("a"), "", 413},
		"no gzip":             {"some plain text", "", 400},
		"cut":                 {gzipped(text)[:60], "", 400},
		"wrong checksum":      {string(damaged), "", 400},
		"trailing bytes":      {gzipped("a") + "some plain text", "", 400},
		"empty":               {gzipped(""), "", 400},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNode(t).serve(httpapi.Config{BodyBytesMax: limit})
			do(s, http.MethodPut, "/v1/stream/s", "", "Content-Type", "text/plain").want(t, 201)
			res := do(s, http.MethodPost, "/v1/stream/s", c.body, "Content-Type", "text/plain", "Content-Encoding", "gzip")
			res.want(t, c.status)
			if c.status == 400 && name != "empty" && !strings.Contains(res.body.String(), "INVALID_GZIP") {
				t.Errorf("got %s, want INVALID_GZIP", res.body.String())
			}
			wantDecoded(t, do(s, http.MethodGet, "/v1/stream/s", ""), c.stored)
		})
	}
}
