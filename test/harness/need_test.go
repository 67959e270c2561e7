package harness

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// verdicts records how a helper would end a test.
type verdicts struct {
	testing.TB
	all []string
}

func (v *verdicts) Skip(args ...any) { v.all = append(v.all, "skip: "+fmt.Sprint(args...)) }

func (v *verdicts) Fatalf(format string, args ...any) {
	v.all = append(v.all, "fail: "+fmt.Sprintf(format, args...))
}

func TestAMissingProgramSkipsATestExceptInCI(t *testing.T) {
	for _, name := range []string{"no-such-program", "no-such/node_modules"} {
		reason := name + " is not installed; run make test-tools"
		skipReasons.Store(reason, true) // hides the line
		for ci, want := range map[string]string{"": "skip: " + reason, "true": "fail: " + reason} {
			t.Setenv("CI", ci)
			got := &verdicts{TB: t}
			Need(got, name)
			if len(got.all) == 0 || got.all[0] != want {
				t.Errorf("CI=%s: got %q, want %q", ci, got.all, want)
			}
		}
	}
}

func TestNeedReturnsThePath(t *testing.T) {
	t.Setenv("CI", "true")
	if got := Need(t, "sh"); !strings.HasSuffix(got, "/sh") {
		t.Errorf("got %s, want the path of sh", got)
	}
	if got, want := Need(t, "test/harness"), filepath.Join(Root(t), "test", "harness"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
