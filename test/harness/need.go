package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// Need returns the path of something that `make test-tools` installs. The name is that of a program, or a path
// with a slash, such as examples/node_modules. A relative path begins at the root of the repository.
//
// If it is missing, Need skips the test. If the variable CI is not empty, it fails the test instead.
func Need(t testing.TB, name string) string {
	t.Helper()
	if path, found := find(t, name); found {
		return path
	}
	const missing = "%s is not installed; run make test-tools"
	if os.Getenv("CI") != "" {
		t.Fatalf(missing, name)
	}
	Skip(t, missing, name)
	return ""
}

// NeedChromium is Need for Chromium. It prefers the headless shell, which needs less than half of the CPU time.
func NeedChromium(t testing.TB) string {
	t.Helper()
	if path, found := find(t, "chromium-headless-shell"); found {
		return path
	}
	return Need(t, "chromium")
}

func find(t testing.TB, name string) (path string, found bool) {
	if strings.Contains(name, "/") {
		if !filepath.IsAbs(name) {
			name = filepath.Join(Root(t), name)
		}
		_, err := os.Stat(name)
		return name, err == nil
	}
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} { // On Debian, only root has the last two in PATH.
		if path, err := exec.LookPath(dir + name); err == nil {
			return path, true
		}
	}
	return "", false
}

// NeedLinux skips the test on other systems.
func NeedLinux(t testing.TB) {
	t.Helper()
	if runtime.GOOS != "linux" {
		Skip(t, "this test needs Linux")
	}
}

// NeedRoot skips the test unless root runs it on Linux.
func NeedRoot(t testing.TB) {
	t.Helper()
	NeedLinux(t)
	if os.Geteuid() != 0 {
		Skip(t, "this test needs root")
	}
}

// NeedHistory skips a test that reads earlier commits, if the source is a copy without them.
func NeedHistory(t testing.TB) {
	t.Helper()
	if _, found := find(t, "./.git"); !found {
		Skip(t, "the source is not in a git repository")
	}
}

// skipReasons has the reasons that Skip has printed.
var skipReasons sync.Map

// Skip skips a test that this machine cannot run. Unlike t.Skip, it prints a line also without -v, once
// for each reason. If the variable CI is not empty, root on Linux must run all tests, so the test fails instead.
func Skip(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if os.Getenv("CI") != "" && runtime.GOOS == "linux" && os.Geteuid() == 0 {
		t.Fatalf("%s; unset the variable CI to skip this test", reason)
	}
	if _, printed := skipReasons.LoadOrStore(reason, true); !printed {
		fmt.Printf("skip\t%s: %s\n", t.Name(), reason)
	}
	t.Skip(reason)
}
