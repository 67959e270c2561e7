package objectstore

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestErrorsOfAzureHaveOneLine(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Error-Code", "ContainerNotFound")
		w.WriteHeader(http.StatusNotFound)
		io.WriteString(w, "<Error>\n</Error>")
	}))
	defer server.Close()
	b := openTestAzure(t, server.URL)
	ctx, data := t.Context(), []byte("x")
	_, getErr := b.Get(ctx, "a")
	_, listErr := b.List(ctx)
	for i, err := range []error{getErr, listErr, b.Put(ctx, "a", data), b.ReadAt(ctx, "a", data, 0),
		b.Delete(ctx, "a"), b.Walk(ctx, "a", nil)} {
		if want := "the storage account returned 404 ContainerNotFound"; err == nil || err.Error() != want {
			t.Errorf("call %d: got %v, want %s", i, err, want)
		}
	}
}

func TestAzureReadsARange(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Range", r.Header.Get("X-Ms-Range"))
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader("012345"))
	}))
	defer server.Close()
	checkRangeBeyondTheEnd(t, openTestAzure(t, server.URL), "a")
}

func openTestAzure(t *testing.T, endpoint string) Bucket {
	t.Helper()
	b, err := OpenBucket("azblob://c/p", Config{AzureConnection: "AccountName=a;AccountKey=a2V5;BlobEndpoint=" + endpoint})
	if err != nil {
		t.Fatal(err)
	}
	return b
}
