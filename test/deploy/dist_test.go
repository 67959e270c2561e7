package deploy

import (
	"debug/elf"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestMakeRelease builds a release for this machine and reads each file with the program for its format.
// The suite dist runs it with access to the network, because the release downloads its tools.
func TestMakeRelease(t *testing.T) {
	tiers.Require(t, tiers.Release)
	helm, root, dist := tool(t, "helm"), harness.Root(t), t.TempDir()
	harness.NeedLinux(t)
	content, err := os.ReadFile(filepath.Join(root, "VERSION"))
	if err != nil {
		t.Fatal(err)
	}
	version := strings.TrimSpace(string(content))
	name, image := "mainstem_"+version+"_linux_"+runtime.GOARCH, "mainstem_"+version+"_image.tar"
	if _, err := run("", "make", "-C", root, "release", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+dist,
		"REGISTRY=registry.example/team", "DOCS_URL=https://docs.example/v1"); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dist)
	files := []string{"/usr/bin/mainstem", "/usr/lib/systemd/system/mainstem.service", "/etc/mainstem/mainstem.toml",
		"/usr/share/man/man1/mainstem.1.gz", "/usr/share/doc/mainstem/docs/runbooks/NoLeader.md"}
	for what, c := range map[string]struct {
		needs, command string
		want           []string
	}{
		"checksums": {"sha256sum", "sha256sum -c checksums.txt", []string{".deb: OK", ".rpm: OK", ".tgz: OK",
			"openapi.yaml: OK"}},
		"archive": {"tar", "tar -xzf $0.tar.gz; ./mainstem --version", []string{"mainstem " + version + " "}},
		"licences": {"tar", "tar -xzOf $0.tar.gz NOTICE THIRD_PARTY_LICENSES",
			[]string{"The Mainstem Authors", "hashicorp/raft@", "The Go Authors"}},
		"SBOM":     {"cat", "cat $0.cdx.json", []string{"CycloneDX", "pkg:golang/github.com/hashicorp/raft@"}},
		"deb":      {"dpkg-deb", "dpkg-deb --contents $0.deb", files},
		"rpm":      {"rpm", "rpm --checksig $0.rpm; rpm -qlp $0.rpm", files},
		"mode":     {"dpkg-deb", "dpkg-deb --contents $0.deb | grep etc/.*toml", []string{"-rw-r-----"}},
		"restarts": {"dpkg-deb", "dpkg-deb -x $0.deb .; cat ." + files[1], []string{"StartLimitIntervalSec=0\n"}},
		"runbooks": {"tar", "tar -tzf $0.tar.gz; tar -xzOf mainstem-[0-9]*.tgz mainstem/values.yaml",
			[]string{"docs/runbooks/NoLeader.md", `docsURL: "https://docs.example/v1"`}},
		"settings": {"dpkg-deb", "dpkg-deb -x $0.deb .; usr/bin/mainstem config check --config ." + files[2],
			[]string{"ok"}},
		"image": {"buildah", `b="buildah --root $PWD/images --runroot $PWD/run --storage-driver vfs"
			$b inspect "$($b pull --quiet oci-archive:` + image + `)"; $b rmi --all`,
			[]string{`"architecture": "` + runtime.GOARCH, `image.version": "` + version + `"`}},
		"chart": {helm, "$1 template mainstem-" + version + ".tgz --kube-version " + kubeVersion,
			[]string{"registry.example/team/mainstem:" + version}},
		"npm package": {"tar", "tar -tzf mainstem-sdk-" + version + ".tgz",
			[]string{"package/dist/index.js", "package/dist/index.d.ts", "package/dist/LICENSE", "package/README.md"}},
		"version of the source chart": {helm, "$1 show chart " + filepath.Join(root, "deploy/helm/mainstem"),
			[]string{"appVersion: " + version + "\n"}},
	} {
		t.Run(what, func(t *testing.T) {
			harness.Need(t, c.needs)
			got, err := run("", "sh", "-ec", c.command, name, helm)
			for _, want := range c.want {
				if err != nil || !strings.Contains(got, want) {
					t.Fatalf("got %.2000q, %v, want %q in it", got, err, want)
				}
			}
		})
	}
	checkPackagedLinks(t, name)
	program, err := elf.Open("mainstem")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if program.Section(".interp") != nil {
		t.Error("the program is not static")
	}
	out, err := run("", filepath.Join(root, "test", "tour.sh"), dist, "bash", harness.FreeAddr(t))
	t.Log(out)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(root)
	checkServerPackages(t, dist, version)
}

// checkPackagedLinks unpacks each file of the release that contains pages, and follows their links.
func checkPackagedLinks(t *testing.T, name string) {
	for what, command := range map[string]string{
		"archive": `tar -xzf $0.tar.gz -C "$1"`,
		"chart":   `tar -xzf mainstem-[0-9]*.tgz -C "$1"`,
		"deb":     `dpkg-deb -x $0.deb "$1"`,
	} {
		t.Run("links in the "+what, func(t *testing.T) {
			harness.Need(t, strings.Fields(command)[0])
			dir := t.TempDir()
			if _, err := run("", "sh", "-ec", command, name, dir); err != nil {
				t.Fatal(err)
			}
			if dead := harness.DeadLinks(t, dir); len(dead) > 0 {
				t.Fatalf("got the dead links %q", dead)
			}
		})
	}
}

func TestReleaseScriptRejectsInvalidVariables(t *testing.T) {
	for variable, want := range map[string]string{
		"REGISTRY=a|b":            "use a host and a path",
		"PLATFORMS=linux/../x":    "PLATFORMS contains",
		"DOCS_URL=https://a|b":    "use an http or https URL",
		"PUSH=1":                  "cannot push the image",
		"DIST=" + harness.Root(t): "is not empty",
	} {
		_, err := run("", "env", "DIST="+t.TempDir(), "PLATFORMS=darwin/arm64", variable, "../../deploy/release.sh")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
	}
}
