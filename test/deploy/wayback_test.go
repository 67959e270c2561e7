package deploy

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const (
	// previousCommit is 0.3.0, which does not know the value holdLevel.
	previousCommit = "82e47314"
	previousChart  = "deploy/helm/mainstem"
	previousTag    = "previous"
	holdLevel      = "config.cluster.max_feature_level=9"
)

var buildEarlier = flag.Bool("build-earlier", false, "build the release to which TestRelease goes back")

// TestEarlierReleaseBuilds fills the cache for wayBack. The build downloads modules, so make test-chart runs this test
// before it leaves the real network.
func TestEarlierReleaseBuilds(t *testing.T) {
	if !*buildEarlier {
		t.Skip("run make test-chart")
	}
	source, _ := earlierRelease(t)
	if _, err := os.Stat(filepath.Join(source, previousChart, "Chart.yaml")); err != nil {
		t.Error(err)
	}
}

func earlierRelease(t *testing.T) (source, program string) {
	harness.NeedHistory(t)
	return harness.BuildRelease(t, previousCommit)
}

// wayBack takes a release with a held level to the chart and the image of 0.3.0. With -soak, it tries today's version
// again, and goes back with helm rollback.
func wayBack(t *testing.T, k *kubelet) {
	source, program := earlierRelease(t)
	k.previous.Store(&program)
	l := startLoad(t, k, "back")
	steps := []struct {
		args       []string
		isPrevious bool
	}{
		{[]string{"upgrade", release, filepath.Join(source, previousChart), "--set", "image.tag=" + previousTag}, true},
		{[]string{"upgrade", release, chart, "--set", holdLevel}, false},
		{[]string{"rollback", release}, true},
	}
	if !harness.Soak() { // Each step takes 40 seconds.
		steps = steps[:1]
	}
	for _, step := range steps {
		l.waitForAppends(appendsPerStep)
		k.helm(append(step.args, "--wait", "--timeout", "5m")...)
		k.waitForVoters(t, 3)
		for name, p := range k.nodePods(t) {
			if image := p.Spec.Containers[0].Image; isPrevious(image) != step.isPrevious || !p.ready() {
				t.Fatalf("after helm %s, %s has the image %s, ready %v", step.args[0], name, image, p.ready())
			}
		}
	}
	l.waitForAppends(appendsPerStep)
	l.check(k.network)
}

func isPrevious(image string) bool { return strings.HasSuffix(image, ":"+previousTag) }

// programOf returns the program in an image.
func (k *kubelet) programOf(image string) string {
	if isPrevious(image) {
		return *k.previous.Load()
	}
	return k.binary
}
