package promises

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "record the missing fixtures in test/releases")

// TestPromisesAreRecorded records each missing fixture. It is not parallel, so it ends before the other tests read them.
func TestPromisesAreRecorded(t *testing.T) {
	if !*update {
		t.Skip("this test runs with the flag -update")
	}
	requireHistory(t)
	for _, r := range readReleases(t) {
		for _, l := range r.fixtureLayouts(t) {
			if _, err := os.Stat(r.fixturePath(t, l)); err != nil {
				t.Run(r.commit+"/"+l.name, func(t *testing.T) { r.recordFixture(t, l) })
			}
		}
	}
}
