package s3

import (
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"mainstem/test/harness"
)

const (
	accessKey      = "GK0123456789abcdef01234567" // Garage accepts keys only in this form.
	secretKey      = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2"
	bucket, region = "bucket", "us-east-1"
	within         = 3 * time.Minute
)

// fault handles a request in place of the store.
type fault func(w http.ResponseWriter, r *http.Request, store http.Handler)

// store is an S3 server, and a proxy for it that injects faults.
type store struct {
	t               *testing.T
	addr, proxyAddr string
	client          *minio.Client
	fault           atomic.Value
}

// startStore starts the server that the flag -server selects.
func startStore(t *testing.T) *store { return startServer(t, *serverName) }

// startServer starts a server and creates the bucket.
func startServer(t *testing.T, name string) *store {
	t.Helper()
	program, s := serverProgram(t, name), &store{t: t, addr: harness.FreeAddr(t)}
	servers[name](t, program, s.addr)
	var err error
	s.client, err = minio.New(s.addr,
		&minio.Options{Region: region, Creds: credentials.NewStaticV4(accessKey, secretKey, "")})
	must(t, err)
	harness.Eventually(t, within, name+" stores an object", func() error {
		_ = s.client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) // It fails if the bucket exists.
		return s.put("ready", []byte("x"))
	})
	return s.withProxy(t)
}

// withProxy returns the same server with a new proxy, which has its own faults.
func (s *store) withProxy(t *testing.T) *store {
	proxied := &store{t: t, addr: s.addr, client: s.client}
	proxied.repair()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.addr})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if operationOf(r) == "" {
			t.Errorf("got %s %s, which docs/guides/object-stores.md does not list", r.Method, r.URL)
		}
		proxied.fault.Load().(fault)(w, r, forward)
	}))
	t.Cleanup(proxy.Close)
	proxied.proxyAddr = proxy.Listener.Addr().String()
	return proxied
}

// operationOf returns the name of a request in the API of S3, or "" if Mainstem must not need it.
func operationOf(r *http.Request) string {
	query, isObject := r.URL.Query(), strings.Contains(strings.Trim(r.URL.Path, "/"), "/")
	switch {
	case r.Header.Get("If-Match")+r.Header.Get("If-None-Match")+r.Header.Get("X-Amz-Copy-Source") != "":
	case isObject && len(query) == 0:
		return map[string]string{"PUT": "PutObject", "GET": "GetObject", "DELETE": "DeleteObject"}[r.Method]
	case r.Method == http.MethodGet && query.Get("list-type") == "2":
		return "ListObjectsV2"
	case r.Method == http.MethodGet && query.Has("location"):
		return "GetBucketLocation"
	}
	return ""
}

func (s *store) inject(f fault) { s.fault.Store(f) }

func (s *store) repair() { s.inject(pass) }

func pass(w http.ResponseWriter, r *http.Request, store http.Handler) { store.ServeHTTP(w, r) }

// interceptOnce applies a fault to the next request for an object with a method. It then closes the channel.
func (s *store) interceptOnce(method string, f fault) <-chan struct{} {
	var used atomic.Bool
	done := make(chan struct{})
	s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if !matches(r, method, "/objects/") || used.Swap(true) {
			store.ServeHTTP(w, r)
			return
		}
		defer close(done)
		f(w, r, store)
	})
	return done
}

func matches(r *http.Request, method, pathPart string) bool {
	return r.Method == method && strings.Contains(r.URL.Path, pathPart)
}

// block lets all selected requests hang. It closes the channel when count of them have arrived.
func (s *store) block(count int, selects func(*http.Request) bool) <-chan struct{} {
	var arrived atomic.Int64
	reached := make(chan struct{})
	s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if !selects(r) {
			store.ServeHTTP(w, r)
			return
		}
		if arrived.Add(1) == int64(count) {
			close(reached)
		}
		hang(w, r, store)
	})
	return reached
}

func (s *store) put(key string, content []byte) error {
	_, err := s.client.PutObject(s.t.Context(), bucket, key, bytes.NewReader(content), int64(len(content)),
		minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

func (s *store) list(prefix string) (objects []minio.ObjectInfo) {
	options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true}
	for o := range s.client.ListObjectsIter(s.t.Context(), bucket, options) {
		must(s.t, o.Err)
		objects = append(objects, o)
	}
	return objects
}

// keys returns the names of the objects below a prefix.
func (s *store) keys(prefix string) (keys []string) {
	for _, o := range s.list(prefix) {
		keys = append(keys, o.Key)
	}
	return keys
}

// objects returns the names and the size of the objects that match a pattern below the ID of the cluster.
func (s *store) objects(pattern string) (keys []string, size int64) {
	for _, o := range s.list("tier/") {
		if matched, _ := path.Match("tier/*/"+pattern, o.Key); matched { // The patterns are valid.
			keys, size = append(keys, o.Key), size+o.Size
		}
	}
	return keys, size
}

func tierArgs(addr string) []string {
	return []string{"--tier-delete-after", "1s", "--tier-url", tierURL(addr)}
}

func tierURL(addr string) string {
	return "s3://" + bucket + "/tier?insecure=true&region=" + region + "&endpoint=" + addr
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
