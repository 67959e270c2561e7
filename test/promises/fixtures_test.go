package promises

import (
	"bytes"
	"encoding/gob"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"mainstem/test/harness"
)

// A fixture is a tar archive of stored.dir after the run of a single node. It also has a fixtureFacts in this file.
const factsFile = "facts.gob"

// fixtureFacts is what the release has responded about its data. JSON could not hold the binary streams.
type fixtureFacts struct {
	Responses map[[5]string]map[string]string // by the fields of the question
	Leased    [2][]string                     // of both datasets
}

// A claim lasts for at most ten minutes, and a block for a week. The end of a claim adds an event to a wake stream.
// So these requests and facts depend on the age of a fixture, and only TestPromises checks them.
var (
	agingRequestForm = regexp.MustCompile(`/(claim|wakes|closes|blocked/inner/late)$|&block=`)
	agingStreamForm  = regexp.MustCompile(`/(wakes|closes)"$`)
	agingFactForm    = regexp.MustCompile(`^\.usage\.(size_bytes|last_write_at)$`)
)

// TestPromisesOfFixtures opens the recorded data directories, backups and exports of all releases.
func TestPromisesOfFixtures(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	for _, r := range readReleases(t) {
		for _, l := range r.fixtureLayouts(t) {
			t.Run(r.commit+"/"+l.name, func(t *testing.T) {
				harness.Parallel(t, harness.Waiting)
				s, tier, hookAddr := r.readFixture(t, l), harness.Dir(t), harness.FreeAddr(t)
				s.first.hookAddr, s.second.hookAddr = hookAddr, hookAddr
				// Another program can have the port of a recorded webhook by now, so the node must not call it.
				args := r.serveArgs(t, tier)
				args[slices.Index(args, "--webhooks-allow-insecure")] = "--webhooks-allow=" + hookAddr
				s.check(l.newCluster(t, args), l, tier, args)
			})
		}
	}
}

// fixtureLayouts returns the layouts with one node. Several nodes would look for each other at their recorded ports.
func (r *release) fixtureLayouts(t *testing.T) []layout {
	return slices.DeleteFunc(r.layouts(t), func(l layout) bool { return l.voters > 1 })
}

func (r *release) fixturePath(t *testing.T, l layout) string {
	return filepath.Join(harness.Root(t), "test", "releases", "fixtures", r.commit+"-"+l.name+".tar.zst")
}

// recordFixture needs Linux for kept segments, and GNU tar for their holes.
func (r *release) recordFixture(t *testing.T, l layout) {
	harness.NeedLinux(t)
	r.build(t)
	s, _ := r.run(t, l, harness.Dir(t))
	facts := fixtureFacts{map[[5]string]map[string]string{}, [2][]string{s.first.leased, s.second.leased}}
	for q, response := range s.want {
		facts.Responses[[5]string{q.method, q.path, q.body, q.headers, q.offset}] = response
	}
	var encoded bytes.Buffer
	must(t, gob.NewEncoder(&encoded).Encode(facts))
	must(t, os.WriteFile(filepath.Join(s.dir, factsFile), encoded.Bytes(), 0o644))
	archive := harness.Output(t, s.dir, "tar", "-cf", "-", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", ".")
	// The window spans all copies of the data, so they take little more space than one.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(64<<20))
	must(t, err)
	must(t, os.WriteFile(r.fixturePath(t, l), encoder.EncodeAll([]byte(archive), nil), 0o644))
}

func (r *release) readFixture(t *testing.T, l layout) stored {
	s := stored{t: t, dir: t.TempDir(), first: r.newDataset(t, "first"), second: r.newDataset(t, "second"), want: observation{}}
	unpack(t, r.fixturePath(t, l), s.dir)
	encoded, err := os.ReadFile(filepath.Join(s.dir, factsFile))
	must(t, err)
	var facts fixtureFacts
	must(t, gob.NewDecoder(bytes.NewReader(encoded)).Decode(&facts))
	s.first.leased, s.second.leased = facts.Leased[0], facts.Leased[1]
	for key, response := range facts.Responses {
		q := question{method: key[0], path: key[1], body: key[2], headers: key[3], offset: key[4]}
		if agingRequestForm.MatchString(q.path) {
			continue
		}
		maps.DeleteFunc(response, func(fact, _ string) bool {
			entry, field, _ := strings.Cut(fact, "].")
			return agingFactForm.MatchString(fact) || field != "name" && agingStreamForm.MatchString(response[entry+"].name"])
		})
		s.want[q] = withCurrentNames(response)
		for _, d := range []*dataset{s.first, s.second} {
			if q.offset == "-1" && strings.HasPrefix(q.path, d.path("")) { // checkRestart reads each stream again.
				d.add(q)
			}
		}
	}
	return s
}

func unpack(t *testing.T, fixture, dir string) {
	file, err := os.Open(fixture)
	if err != nil {
		t.Fatalf("%v; to record the fixture, run make promises FLAGS=-update", err)
	}
	defer file.Close()
	archive, err := zstd.NewReader(file)
	must(t, err)
	defer archive.Close()
	tar := exec.Command("tar", "-xf", "-", "-C", dir)
	tar.Stdin = archive
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v: %s", fixture, err, out)
	}
}
