package monitor

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	imageName      = "localhost/mainstem:test"
	binaryBytesMax = 43 << 20
	readyTimeout   = 60 * time.Second
)

// engine is docker or podman, with its global options.
type engine struct {
	t          *testing.T
	command    []string
	runOptions []string // options of the command run
}

// findEngine returns docker or podman. It skips the test if neither works. Podman stores its data
// in a directory of the test and also works without systemd.
func findEngine(t *testing.T) engine {
	t.Helper()
	toolsDir(t)
	if exec.Command("docker", "info").Run() == nil {
		return engine{t: t, command: []string{"docker"}}
	}
	harness.Need(t, "podman")
	dir, err := os.MkdirTemp("", "podman-") // podman does not support long paths
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	podman := []string{"podman", "--root", filepath.Join(dir, "root"), "--runroot", filepath.Join(dir, "run"),
		"--storage-driver", "vfs"}
	for _, more := range [][]string{{"--cgroup-manager", "cgroupfs", "--runtime", "runc"}, nil} {
		e := engine{t, append(slices.Clone(podman), more...),
			[]string{"--ulimit", "nofile=1024:4096", "--ulimit", "nproc=4096:4096"}}
		_, err := e.try("info")
		if err == nil {
			return e
		}
		t.Log(err)
	}
	harness.Skip(t, "found no working docker or podman")
	return engine{}
}

func (e engine) try(args ...string) (string, error) {
	out, err := exec.Command(e.command[0], append(slices.Clone(e.command[1:]), args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (e engine) run(args ...string) string {
	e.t.Helper()
	out, err := e.try(args...)
	if err != nil {
		e.t.Fatal(err)
	}
	return out
}

// build builds the image without downloading a base image.
func (e engine) build() {
	e.t.Helper()
	cmd := exec.Command(inRepository(e.t, "deploy", "image.sh"))
	cmd.Env = append(os.Environ(), "IMAGE="+imageName, "PARTS=host", "ENGINE="+strings.Join(e.command, " "))
	if out, err := cmd.CombinedOutput(); err != nil {
		e.t.Fatalf("deploy/image.sh: %v\n%s", err, out)
	}
}

// checkImage checks the size, user, labels and health check of the image.
func (e engine) checkImage() {
	t := e.t
	t.Helper()
	var images []struct {
		Size   int64
		Config struct {
			User        string
			Labels      map[string]string
			Healthcheck struct{ Test []string }
		}
		User        string
		Healthcheck struct{ Test []string }
	}
	if err := json.Unmarshal([]byte(e.run("image", "inspect", imageName)), &images); err != nil || len(images) != 1 {
		t.Fatalf("%d images, %v", len(images), err)
	}
	i := images[0]
	if i.Size >= binaryBytesMax+(4<<20) {
		t.Errorf("the image has %d bytes", i.Size)
	}
	t.Logf("the image has %.1f MB", float64(i.Size)/1e6)
	if i.Config.User != "65532:65532" || i.Config.Labels["org.opencontainers.image.version"] == "" ||
		i.Config.Labels["org.opencontainers.image.revision"] == "" {
		t.Errorf("got user %q, labels %v", i.Config.User, i.Config.Labels)
	}
	if check := append(i.Config.Healthcheck.Test, i.Healthcheck.Test...); !slices.Contains(check, "health") {
		t.Errorf("got health check %q", check)
	}
}

// checkFiles checks the size of the program, and that the user of the image can write to /tmp and /data.
// A tmpfs or a volume gets the mode of the directory that it covers.
func (e engine) checkFiles() {
	t := e.t
	t.Helper()
	name, file := fmt.Sprintf("mainstem-test-%d-files", os.Getpid()), filepath.Join(t.TempDir(), "files.tar")
	e.run("create", "--name", name, "--network", "none", imageName)
	defer e.run("rm", "-v", name)
	e.run("export", "--output", file, name)
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]tar.Header{}
	for files := tar.NewReader(bytes.NewReader(content)); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		found[path.Clean(h.Name)] = *h
	}
	if size := found["mainstem"].Size; size == 0 || size >= binaryBytesMax {
		t.Errorf("the program has %d bytes, want 1 to %d", size, binaryBytesMax-1)
	}
	if tmp, data := found["tmp"], found["data"]; tmp.Mode&0o7777 != 0o1777 || data.Uid != 65532 {
		t.Errorf("got mode %o of /tmp and owner %d of /data, want 1777 and 65532", tmp.Mode, data.Uid)
	}
}

// TestImageRunsAsCluster starts a cluster of three containers without capabilities and with a
// read-only root directory, appends and reads data, and stops one of them. The containers share one
// network namespace, so that the test needs no bridge.
func TestImageRunsAsCluster(t *testing.T) {
	e := findEngine(t)
	e.build()
	e.checkImage()
	e.checkFiles()
	prefix := fmt.Sprintf("mainstem-test-%d-", os.Getpid())
	var names []string
	t.Cleanup(func() {
		for _, name := range slices.Backward(names) {
			if t.Failed() {
				log, _ := e.try("logs", name)
				harness.PrintOnFailure(t, name, log)
			}
			_, _ = e.try("rm", "-f", "-v", name)
		}
	})
	network := "none"
	for i := range 3 {
		name, port := fmt.Sprint(prefix, i+1), 4437+10*i
		args := append([]string{"run", "-d", "--name", name, "--network", network, "--read-only", "--tmpfs", "/tmp",
			"--cap-drop", "ALL",
			"--security-opt", "no-new-privileges", "--stop-timeout", "40"}, e.runOptions...)
		for key, value := range map[string]string{
			"DS_SERVER__BIND_ADDRESS":    fmt.Sprint("127.0.0.1:", port),
			"DS_CLUSTER__PEER_ADDRESS":   fmt.Sprint("127.0.0.1:", port+1),
			"DS_CLUSTER__GOSSIP_ADDRESS": fmt.Sprint("127.0.0.1:", port+2), "DS_CLUSTER__NODE_ID": fmt.Sprint("n", i+1),
			"DS_CLUSTER__JOIN": "127.0.0.1:4439,127.0.0.1:4449,127.0.0.1:4459", "DS_CLUSTER__BOOTSTRAP_EXPECT": "3",
			"DS_URL":     fmt.Sprint("http://127.0.0.1:", port),
			"STREAM_URL": fmt.Sprint("http://127.0.0.1:", port, "/v1/stream"),
		} {
			args = append(args, "-e", key+"="+value)
		}
		names = append(names, name)
		e.run(append(args, imageName)...)
		network = "container:" + names[0]
	}
	for _, name := range names {
		harness.Eventually(t, readyTimeout, name+" is ready", func() error {
			_, err := e.try("exec", name, "/mainstem", "health", "--ready")
			return err
		})
	}
	if log := e.run("logs", names[0]); !strings.Contains(log, "in a volume without a name") {
		t.Errorf("got no warning about the volume in %s", log)
	}
	in := func(name string, args ...string) string {
		t.Helper()
		return e.run(append([]string{"exec", name, "/mainstem", "stream"}, args...)...)
	}
	in(names[0], "create", "s", "--content-type", "text/plain")
	in(names[1], "append", "s", "from a container")
	if got := in(names[2], "read", "s"); !strings.Contains(got, "from a container") {
		t.Fatalf("got %q", got)
	}
	e.run("stop", names[2])
	if code := e.run("inspect", "--format", "{{.State.ExitCode}}", names[2]); code != "0" {
		t.Errorf("the stopped container exited with code %s", code)
	}
	in(names[1], "append", "s", ", and one more")
	if got := in(names[0], "read", "s"); !strings.Contains(got, "from a container, and one more") {
		t.Fatalf("got %q", got)
	}
}
