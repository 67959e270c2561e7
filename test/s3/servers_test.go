package s3

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"mainstem/test/harness"
)

// startSeaweedFS starts all parts of SeaweedFS in one process. Its objects are no files, so store.dir is empty.
func startSeaweedFS(t *testing.T) *store {
	t.Helper()
	program := serverProgram(t, "seaweedfs")
	s, dir := &store{addr: harness.FreeAddr(t)}, t.TempDir()
	config := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"identities": [{"name": "test", "actions": ["Admin"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKey, secretKey), 0o600))
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.electionTimeout=1s",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=1MiB",
		"-s3", "-s3.config=" + config, "-s3.port=" + portOf(s.addr), "-s3.port.iceberg=0"}
	ports := []string{portOf(s.addr)}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
		"filer.port.grpc", "s3.port.grpc"} {
		port := portOf(harness.FreeAddr(t))
		args, ports = append(args, "-"+flag+"="+port), append(ports, port)
	}
	t.Cleanup(func() { removeSockets(t, ports) })
	p, err := harness.StartProcess(filepath.Join(t.TempDir(), "log"), nil, program, args...)
	must(t, err)
	t.Cleanup(p.Kill)
	s.connect(t)
	harness.Eventually(t, within, "SeaweedFS stores an object", func() error {
		_ = s.client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) // It fails if the bucket exists.
		_, err := s.client.PutObject(t.Context(), bucket, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err
	})
	return s.withProxy(t)
}

// removeSockets removes the files that SeaweedFS creates for its ports. No flag moves all of them.
func removeSockets(t *testing.T, ports []string) {
	for _, port := range ports {
		sockets, _ := filepath.Glob("/tmp/seaweedfs-*-" + port + ".sock") // The pattern is valid.
		for _, socket := range sockets {
			must(t, os.Remove(socket))
		}
	}
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// command runs the program with the key ID of the store and a secret.
func command(t *testing.T, secret, line string) (string, error) {
	cmd := exec.Command(harness.Binary(t), strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secret)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// succeed runs a command that must print a text.
func succeed(t *testing.T, line, want string) string {
	t.Helper()
	out, err := command(t, secretKey, line)
	if err != nil || !strings.Contains(out, want) {
		t.Fatalf("%s: got %s, %v, want %q", line, out, err, want)
	}
	return out
}

// keys returns the names of the objects below a prefix.
func (s *store) keys(t *testing.T, prefix string) (keys []string) {
	for o := range s.client.ListObjectsIter(t.Context(), bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		must(t, o.Err)
		keys = append(keys, o.Key)
	}
	return keys
}

func TestEachServerStoresTheTierAndBackups(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *store{"versitygw": startStore, "SeaweedFS": startSeaweedFS} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			s := start(t)
			c := newCluster(t, s, 1, faultyArgs(s)...).start()
			c.write(2, 6*appendBytes)
			c.expect("tier status", "archived  3.0 MiB")
			c.read(c.Nodes[0], c.streams)
			c.expect("tier verify", "all objects are intact")
			c.checkBackups()
			c.checkPathAndChecksum()
			for _, written := range c.streams {
				must(t, succeeded(c.Nodes[0].Client().Delete(written.name)))
			}
			harness.Eventually(t, within, "the objects are deleted", func() error {
				if keys := strings.Join(s.keys(t, "tier/"), " "); strings.Contains(keys, "/objects/") {
					return fmt.Errorf("got %s", keys)
				}
				return nil
			})
		})
	}
}

// checkBackups creates a chain, restores it over broken connections, and lets its base expire.
func (c *cluster) checkBackups() {
	t, s, node := c.t, c.store, c.Nodes[0].URL()
	location := "s3://" + bucket + "/backups?endpoint=http://" + s.proxyAddr
	create := "backup create " + location + " --url " + node
	succeed(t, create, "(complete")
	c.write(1, appendBytes)
	succeed(t, create, "(changes since")
	if out, err := command(t, "wrong", create+" --full"); err == nil || !strings.Contains(out, "SignatureDoesNotMatch") ||
		strings.Contains(out, "exists already") {
		t.Fatalf("got %s, %v for a wrong secret", out, err)
	}

	s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if matches(r, http.MethodGet, "/backups/") && r.Header.Get("Range") == "" {
			w = halfWriter{w}
		}
		store.ServeHTTP(w, r)
	})
	archived := " --tier-url " + tierURL(s.addr)
	succeed(t, "backup verify "+location+archived, "is valid")
	succeed(t, "backup restore "+location+archived+" --streams * --prefix copy- --into "+node+harness.StreamPath(""),
		"restored 3 streams")
	s.repair()
	for _, original := range c.streams[:3] {
		c.streams = append(c.streams, &written{"copy-" + original.name, original.bytes, original.sum})
	}
	c.read(c.Nodes[0], c.streams)

	keys, listed := s.keys(t, "backups/"), succeed(t, "backup list --json "+location, `"hold"`)
	base, last := strings.Split(keys[0], "/")[1], strings.Split(keys[len(keys)-1], "/")[1]
	for _, hold := range regexp.MustCompile(`"hold":"(.*?)"`).FindAllStringSubmatch(listed, 1) { // of the base
		succeed(t, "tier release "+hold[1]+" --url "+node, "")
	}
	for _, key := range s.keys(t, "backups/"+base) {
		must(t, s.client.RemoveObject(t.Context(), bucket, key, minio.RemoveObjectOptions{}))
	}
	succeed(t, "backup list "+location, "(cannot be restored: base "+base+" is missing)")
	succeed(t, "backup list --json "+location, `"problem":"base `+base+` is missing"`)
	succeed(t, "backup delete "+location+" "+last+" --url "+node, "deleted")
	if keys := s.keys(t, "backups/"); len(keys) > 0 {
		t.Fatalf("the deletion has left %v", keys)
	}
}

// halfWriter sends half of the first part of a body, and closes the connection.
type halfWriter struct{ http.ResponseWriter }

func (w halfWriter) Write(part []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(part[:len(part)/2])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

// checkPathAndChecksum lets the server check the signature for an endpoint with a path, and the checksum of a
// damaged upload. The server takes the path for the bucket, and the bucket for a part of the name.
func (c *cluster) checkPathAndChecksum() {
	t, s := c.t, c.store
	var uploads atomic.Int64
	s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if matches(r, http.MethodPut, "/state-000001") && uploads.Add(1) == 1 {
			body, _ := io.ReadAll(r.Body) // A short body is damaged, too.
			r.Body = io.NopCloser(bytes.NewReader(bytes.Repeat([]byte{'x'}, len(body))))
		}
		store.ServeHTTP(w, r)
	})
	defer s.repair()
	succeed(t, "backup create --full --local s3://inner/b?region="+region+"&endpoint=http://"+s.proxyAddr+"/"+bucket+
		" --url "+c.Nodes[0].URL(), "created backup")
	succeed(t, "backup verify s3://"+bucket+"/inner/b?insecure=true&endpoint="+s.addr, "")
	if got := uploads.Load(); got != 2 {
		t.Fatalf("got %d uploads of the damaged object, want 2", got)
	}
}
