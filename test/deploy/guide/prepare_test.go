package guide

import (
	"crypto/x509"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const (
	registry = "registry.example.com/team"
	chart    = "deploy/helm/mainstem"
	domain   = ".streams.svc.cluster.local"

	prometheusImage = "localhost/prometheus:test"
)

var dir = flag.String("dir", "", "working directory of the manual's commands")

// TestPrepare fills the working directory with programs, charts and images.
func TestPrepare(t *testing.T) {
	if *dir == "" {
		t.Skip("run make test SUITE=chart")
	}
	harness.NeedHistory(t)
	for _, program := range []string{"buildah", "jq", "openssl"} {
		harness.Need(t, program)
	}
	o, root := operator{t}, harness.Root(t)
	output := func(program string, args ...string) string {
		return strings.TrimSpace(harness.Output(t, root, program, args...))
	}
	for _, name := range []string{"helm", "helm-diff", "kubectl", "prometheus"} {
		o.link("bin/"+name, harness.Need(t, filepath.Join(output("test/deploy/setup.sh", "path"), name)))
	}
	o.write(".local/share/helm/plugins/diff/plugin.yaml", "name: diff\ncommand: helm-diff\n")
	o.link("bin/minio", harness.Need(t, output("test/s3/setup.sh", "MinIO")))
	o.link(chart, filepath.Join(root, chart))

	source, program := harness.BuildRelease(t, output("tail", "-n", "1", "test/releases/commits.txt"))
	o.run("helm package --app-version previous '" + filepath.Join(source, chart) + "'; mv mainstem-*.tgz previous.tgz")
	o.buildImage(prometheusImage, o.path("bin/prometheus"), "prometheus.tar", withLibraries)
	o.buildImage(registry+"/mainstem:previous", program, "previous.tar", withDockerfile)
	o.buildImage(registry+"/mainstem:"+output("cat", "VERSION"), harness.Binary(t), "current.tar", withDockerfile)
}

// These scripts put $PROGRAM into $IMAGE. Neither needs a base image.
const (
	withDockerfile = `ln -s "$PROGRAM" "$FILES/mainstem"
		touch "$FILES/THIRD_PARTY_LICENSES"
		PARTS=host deploy/image.sh`
	withLibraries = `cp "$PROGRAM" "$FILES"
		ldd "$PROGRAM" | grep -o '/[^ ]*' | xargs -r cp --parents -t "$FILES"
		printf 'FROM scratch\nCOPY . /\n' > "$FILES/Dockerfile"
		$ENGINE build -t "$IMAGE" "$FILES"`
)

func (o operator) buildImage(image, program, archive, script string) {
	store := o.TempDir()
	o.must(os.RemoveAll(o.path(archive)))
	harness.Output(o, harness.Root(o), "env", "IMAGE="+image, "PROGRAM="+program, "FILES="+o.TempDir(),
		"ENGINE=buildah --storage-driver vfs --root "+store+"/root --runroot "+store+"/run", "ARCHIVE="+o.path(archive),
		"sh", "-ec", "umask 022; "+script+`; $ENGINE push "$IMAGE" "docker-archive:$ARCHIVE:$IMAGE"; $ENGINE rmi -af`)
}

func (o operator) link(name, target string) {
	o.must(os.MkdirAll(filepath.Dir(o.path(name)), 0o755))
	o.must(os.RemoveAll(o.path(name)))
	o.must(os.Symlink(target, o.path(name)))
}

// issueCertificate writes one certificate for the nodes and the S3 server.
func (o operator) issueCertificate() {
	ca := harness.NewAuthority(o)
	cert, key := ca.Issue(nil, "mainstem"+domain, "*.mainstem-peers"+domain, "*.mainstem-read-peers"+domain, o.ownAddress())
	harness.CredentialsIn(o, *dir).Write(o, cert, key, ca.PEM())
}

func (o operator) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(o.read("ca.crt")))
	return pool
}
