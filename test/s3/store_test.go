package s3

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"mainstem/test/harness"
)

const (
	accessKey, secretKey = "test", "secret-of-the-store"
	bucket, region       = "bucket", "us-east-1"
	within               = 3 * time.Minute
)

// serverProgram returns the path of an S3 server that setup.sh installs.
func serverProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.Command("./setup.sh", name).Output()
	must(t, err)
	return harness.Need(t, strings.TrimSpace(string(path)))
}

// fault handles a request in place of the store.
type fault func(w http.ResponseWriter, r *http.Request, store http.Handler)

// store is an S3 server, and a proxy for it that injects faults.
type store struct {
	addr, proxyAddr string
	dir             string // has a file for each object
	client          *minio.Client
	fault           atomic.Value
}

func startStore(t *testing.T) *store {
	t.Helper()
	program := serverProgram(t, "versitygw")
	root := t.TempDir()
	s := &store{addr: harness.FreeAddr(t), dir: filepath.Join(root, bucket)}
	must(t, os.Mkdir(s.dir, 0o755))
	p, err := harness.StartProcess(filepath.Join(t.TempDir(), "log"),
		[]string{"ROOT_ACCESS_KEY=" + accessKey, "ROOT_SECRET_KEY=" + secretKey},
		program, "--port", s.addr, "--quiet", "posix", root)
	must(t, err)
	t.Cleanup(p.Kill)
	s.connect(t)
	harness.Eventually(t, within, "the S3 server responds", func() error {
		_, err := s.client.BucketExists(t.Context(), bucket)
		return err
	})
	return s.withProxy(t)
}

func (s *store) connect(t *testing.T) {
	var err error
	s.client, err = minio.New(s.addr,
		&minio.Options{Region: region, Creds: credentials.NewStaticV4(accessKey, secretKey, "")})
	must(t, err)
}

// withProxy returns the same server with a new proxy, which has its own faults.
func (s *store) withProxy(t *testing.T) *store {
	proxied := &store{addr: s.addr, dir: s.dir, client: s.client}
	proxied.repair()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.addr})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxied.fault.Load().(fault)(w, r, forward)
	}))
	t.Cleanup(proxy.Close)
	proxied.proxyAddr = proxy.Listener.Addr().String()
	return proxied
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

// files returns the paths and the size of the objects that match a pattern below the ID of the cluster.
func (s *store) files(pattern string) (paths []string, size int64) {
	paths, _ = filepath.Glob(filepath.Join(s.dir, "tier", "*", pattern)) // The patterns are valid.
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			size += info.Size()
		}
	}
	return paths, size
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
