package s3

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var serverName = flag.String("server", "versitygw", "the S3 server of the tests that use only one")

// servers has a function for each S3 server, which starts its program on an address of loopback.
var servers = map[string]func(t *testing.T, program, addr string){
	"Garage": startGarage, "MinIO": startMinIO, "SeaweedFS": startSeaweedFS, "versitygw": startVersitygw,
}

// withEachServer runs a subtest for each server.
func withEachServer(t *testing.T, test func(*testing.T, *store)) {
	t.Parallel()
	for name := range servers {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			test(t, startServer(t, name))
		})
	}
}

// serverProgram returns the path of a server that setup.sh installs. A missing server is a failure, because the
// manual says that each of them is tested.
func serverProgram(t *testing.T, name string) string {
	t.Helper()
	out, err := exec.Command("./setup.sh", name).CombinedOutput()
	if err != nil {
		t.Fatalf("find the server %s: %v: %s", name, err, out)
	}
	path := strings.TrimSpace(string(out))
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%s is not installed; run test/s3/setup.sh: %v", name, err)
	}
	return path
}

// startProcess runs a program until the end of the test. After a failure, it prints the end of the output.
func startProcess(t *testing.T, env []string, program string, args ...string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := harness.StartProcess(log, env, program, args...)
	must(t, err)
	t.Cleanup(func() {
		p.Kill()
		if out, err := os.ReadFile(log); err == nil && t.Failed() {
			t.Logf("%s:\n%s", program, out[max(0, len(out)-2000):])
		}
	})
}

func startVersitygw(t *testing.T, program, addr string) {
	startProcess(t, []string{"ROOT_ACCESS_KEY=" + accessKey, "ROOT_SECRET_KEY=" + secretKey},
		program, "--port", addr, "--quiet", "posix", t.TempDir())
}

func startMinIO(t *testing.T, program, addr string) {
	env := []string{"MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey, "HOME=" + t.TempDir(),
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off"}
	startProcess(t, env, program, "server", "--quiet", "--address", addr, t.TempDir())
}

// startGarage starts a cluster with one node. Garage sends no telemetry unless it has a trace_sink.
func startGarage(t *testing.T, program, addr string) {
	dir := t.TempDir()
	config := filepath.Join(dir, "garage.toml")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `metadata_dir = "%[1]s/metadata"
		data_dir = "%[1]s/data"
		replication_factor = 1
		rpc_bind_addr = %[2]q
		rpc_public_addr = %[2]q
		rpc_secret = %[3]q
		[s3_api]
		api_bind_addr = %[4]q
		s3_region = %[5]q`, dir, harness.FreeAddr(t), secretKey, addr, region), 0o600))
	startProcess(t, nil, program, "--config", config, "server")
	garage := func(line string) (out []byte) {
		harness.Eventually(t, within, "garage "+line, func() (err error) {
			out, err = exec.Command(program, append([]string{"--config", config}, strings.Fields(line)...)...).Output()
			return err
		})
		return out
	}
	node, _, _ := strings.Cut(string(garage("node id --quiet")), "@")
	garage("layout assign --zone test --capacity 1T " + node)
	garage("layout apply --version 1")
	garage("key import --yes " + accessKey + " " + secretKey)
	garage("key allow --create-bucket " + accessKey)
}

// startSeaweedFS starts all parts of SeaweedFS in one process. The key is limited to the bucket, because an upload of
// an administrator creates a missing bucket.
func startSeaweedFS(t *testing.T, program, addr string) {
	dir := t.TempDir()
	config := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"identities": [{"name": "test", "actions": ["Admin:%s"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, bucket, accessKey, secretKey), 0o600))
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.electionTimeout=1s",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=1MiB",
		"-s3", "-s3.config=" + config, "-s3.port=" + portOf(addr), "-s3.port.iceberg=0"}
	ports := []string{portOf(addr)}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
		"filer.port.grpc", "s3.port.grpc"} {
		port := portOf(harness.FreeAddr(t))
		args, ports = append(args, "-"+flag+"="+port), append(ports, port)
	}
	t.Cleanup(func() { removeSockets(t, ports) })
	startProcess(t, nil, program, args...)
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
