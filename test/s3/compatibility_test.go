package s3

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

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

func TestEachServerStoresTheTierAndBackups(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withEachServer(t, func(t *testing.T, s *store) {
		c := newCluster(t, s, 1, faultyArgs(s)...).start()
		c.write(2, 6*appendBytes)
		c.expect("tier status", "archived  3.0 MiB")
		c.read(c.Nodes[0], c.streams)
		c.expect("tier verify", "all objects are intact")
		c.checkBackups()
		c.checkPathAndChecksum()
		c.checkLongListing()
		for _, written := range c.streams {
			must(t, succeeded(c.Nodes[0].Client().Delete(written.name)))
		}
		harness.Eventually(t, within, "the objects are deleted", func() error {
			if keys, _ := s.objects("objects/*-*"); len(keys) > 0 {
				return fmt.Errorf("got %s", keys)
			}
			return nil
		})
	})
}

// checkLongListing fills the first page of a listing. The tier resumes only if it finds its objects on the second one.
func (c *cluster) checkLongListing() {
	c.expect("tier pause", modeIsSet)
	objects, _ := c.store.objects("objects/*")
	fillers := make([]string, 1000)
	for i := range fillers {
		fillers[i] = fmt.Sprint(path.Dir(objects[0]), "/.", i)
	}
	must(c.t, each(fillers, func(key string) error { return c.store.put(key, nil) }))
	c.expect("tier resume", modeIsSet)
	c.expect("tier status", "state     on\n")
}

// checkBackups creates a chain, restores it over broken connections, and lets its base expire.
func (c *cluster) checkBackups() {
	t, s, node := c.t, c.store, c.Nodes[0].URL()
	location := "s3://" + bucket + "/backups?endpoint=http://" + s.proxyAddr
	create := "backup create " + location + " --url " + node
	succeed(t, create, "(complete")
	c.write(1, appendBytes)
	succeed(t, create, "(changes since")
	wrongSignature := regexp.MustCompile("SignatureDoesNotMatch|Invalid signature") // Garage has the second text.
	if out, err := command(t, "wrong", create+" --full"); err == nil || !wrongSignature.MatchString(out) ||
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

	keys, listed := s.keys("backups/"), succeed(t, "backup list --json "+location, `"hold"`)
	base, last := strings.Split(keys[0], "/")[1], strings.Split(keys[len(keys)-1], "/")[1]
	for _, hold := range regexp.MustCompile(`"hold":"(.*?)"`).FindAllStringSubmatch(listed, 1) { // of the base
		succeed(t, "tier release "+hold[1]+" --url "+node, "")
	}
	for _, key := range s.keys("backups/" + base) {
		must(t, s.client.RemoveObject(t.Context(), bucket, key, minio.RemoveObjectOptions{}))
	}
	succeed(t, "backup list "+location, "(cannot be restored: base "+base+" is missing)")
	succeed(t, "backup list --json "+location, `"problem":"base `+base+` is missing"`)
	succeed(t, "backup delete "+location+" "+last+" --url "+node, "deleted")
	if keys := s.keys("backups/"); len(keys) > 0 {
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
