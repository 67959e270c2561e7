package mutants

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mutant is a deliberate bug.
type mutant struct {
	name   string
	breaks string // the effect for users
	edits  []edit
	caught []catcher // tests that must fail
}

// edit replaces a text in a file. The text must occur exactly once.
type edit struct{ file, before, after string }

// catcher is a test that detects a mutant.
type catcher struct {
	kind kind
	pkg  string // directory of the package
	run  string // pattern for -run
	seed string // seed of a test with random faults
}

// kind is the kind of a test.
type kind int

const (
	unit    kind = iota // test of a package; it compiles the mutant
	battery             // end-to-end test; it runs a program with the mutant
	faults              // test in test/chaos; it also needs root
)

func (c catcher) String() string {
	text := fmt.Sprintf("`%s` `%s`", c.pkg, strings.Trim(c.run, "^$"))
	if c.seed != "" {
		text += ", seed " + c.seed
	}
	return text
}

func inUnit(pkg, run string) catcher { return catcher{kind: unit, pkg: pkg, run: "^" + run + "$"} }
func inBattery(run string) catcher {
	return catcher{kind: battery, pkg: "test/e2e", run: "^" + run + "$"}
}
func inTrace(run string) catcher {
	return catcher{kind: battery, pkg: "test/fsyncs", run: "^" + run + "$"}
}
func inChaos(run, seed string) catcher {
	return catcher{kind: faults, pkg: "test/chaos", run: "^" + run + "$", seed: seed}
}
func (c catcher) seeded(s string) catcher { c.seed = s; return c }

// allMutants returns the mutants of all files.
func allMutants() []mutant {
	return slices.Concat(storageMutants, machineMutants, ruleMutants, clusterMutants, httpMutants, tierMutants, leaseMutants, policyMutants)
}

// root returns the root directory of the repository.
func root(t testing.TB) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// sources returns the changed files by path. top is the root directory of the repository.
func (m *mutant) sources(top string) (map[string]string, error) {
	changed := map[string]string{}
	for _, e := range m.edits {
		text, known := changed[e.file]
		if !known {
			b, err := os.ReadFile(filepath.Join(top, e.file))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, e.before); n != 1 {
			return nil, fmt.Errorf("%s: this text occurs %d times in %s, want 1; adapt the mutant to the code:\n%s",
				m.name, n, e.file, e.before)
		}
		changed[e.file] = strings.Replace(text, e.before, e.after, 1)
	}
	return changed, nil
}
