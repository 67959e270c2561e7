package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestClientsInstallFromGit runs the install guide's commands against a local repository with the last commit.
func TestClientsInstallFromGit(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	root, host := harness.Root(t), t.TempDir()
	guide, err := os.ReadFile(filepath.Join(root, "docs/guides/install.md"))
	if err != nil {
		t.Fatal(err)
	}
	repository := filepath.Join(host, "mainstem.git")
	harness.Output(t, host, "git", "clone", "--quiet", "--bare", root, repository)
	harness.Output(t, repository, "git", "update-ref", "refs/heads/main", "HEAD")

	for name, c := range map[string]struct{ program, before, after string }{
		"go": {"go", `
			export GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)" GOSUMDB=off
			export GOMODCACHE="$PWD/.modules" GOFLAGS="$(go env GOFLAGS) -modcacherw"
			go mod init example.org/app
			echo 'package app; import _ "mainstem/client"' > app.go`, `
			if grep hashicorp/raft go.sum; then echo "the client pulls in the server's dependencies"; exit 1; fi
			go build .`},
		"python": {"python3", `
			python3 -m venv venv
			. venv/bin/activate`, `
			python -c 'from mainstem import Mainstem'`},
		"npm": {"npm", `
			git clone --quiet "$REPOSITORY" clone
			(cd clone/sdk/js && npm pack --silent --pack-destination ../../..)
			clone/deploy/npm/branch.sh mainstem-sdk-*.tgz "$REPOSITORY"
			first=$(git -C "$REPOSITORY" rev-parse npm)
			clone/deploy/npm/branch.sh mainstem-sdk-*.tgz "$REPOSITORY"
			test "$(git -C "$REPOSITORY" rev-parse npm)" = "$first"
			echo '{}' > package.json`, `
			node --input-type=module -e 'import { Mainstem } from "@mainstem/sdk"'`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Need(t, c.program)
			block := regexp.MustCompile("(?s)```sh git-" + name + "\n(.*?)```").FindSubmatch(guide)
			if block == nil {
				t.Fatalf("the install guide has no block git-%s", name)
			}
			cmd := exec.Command("bash", "-exc", strings.Join([]string{c.before, string(block[1]), c.after}, "\n"))
			cmd.Dir = t.TempDir()
			// Git maps the host to the local directory, and the go command must not fall back to SSH.
			cmd.Env = append(cmd.Environ(), "REPO=git.example.com/team/mainstem.git", "REPOSITORY="+repository,
				"GIT_CONFIG_COUNT=2",
				"GIT_CONFIG_KEY_0=url.file://"+host+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/team/",
				"GIT_CONFIG_KEY_1=protocol.ssh.allow", "GIT_CONFIG_VALUE_1=never")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}
