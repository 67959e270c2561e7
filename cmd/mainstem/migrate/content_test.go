package migrate

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/test/tiers"
)

func TestBatchesKeepMessages(t *testing.T) {
	tiers.Require(t, tiers.CI)
	long := `"` + strings.Repeat("x", batchBytes) + `"`
	want, err := jsonType.content([]byte(`[ [1, 2] ,null,"\u0000,",` + long + strings.Repeat(`,12345`, 200_000) + "]"))
	if err != nil || !bytes.HasPrefix(want, []byte("[1, 2]\x00null\x00")) {
		t.Fatalf("got %.40q, %v", want, err)
	}
	var got, body []byte
	for rest := want; len(rest) > 0; {
		body, rest = jsonType.cutBatch(rest, batchBytes)
		if string(body) == long {
			body = []byte("[" + long + "]")
		}
		content, err := jsonType.content(body)
		if err != nil || len(body) > batchBytes && string(body) != "["+long+"]" {
			t.Fatalf("a batch of %d bytes: %v", len(body), err)
		}
		got = append(got, content...)
	}
	if !bytes.Equal(got, want) {
		t.Fatal("the batches have other messages")
	}
}

func TestInvalidJSONIsRejected(t *testing.T) {
	for _, body := range []string{`[1,2`, `{"a":1}`, `null`, `[1][2]`, `[1,]`, `[1 2]`, `[1}`, "[\"\x00\"]"} {
		if _, err := jsonType.content([]byte(body)); err == nil {
			t.Fatalf("%q is accepted", body)
		}
	}
}

func TestResponsesAreLimited(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 11)) }))
	defer s.Close()
	res, err := (&http.Client{Transport: limitedTransport{&http.Transport{}, 10}}).Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if _, err := io.ReadAll(res.Body); !errors.As(err, new(*http.MaxBytesError)) {
		t.Fatalf("got %v, want the error of the limit", err)
	}
}
