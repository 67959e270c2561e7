package previous

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var (
	previousCommit = flag.String("previous", "", "commit of the older version (default: the last release)")
	currentCommit  = flag.String("current", "", "commit of the newer version (default: the checkout and bin/mainstem)")
	showSteps      = flag.Bool("steps", false, "with -v: print what the newer version gives in each step of a scenario")
	update         = flag.Bool("update", false, "write the differences to docs/releases.md")
)

// attempts is the number of runs in which a step must differ. A busy machine can cause a single difference, and nobody
// can repair an unstable test of a release.
const attempts = 3

// version is the source code and the program of a commit or of the checkout.
type version struct{ source, program string }

// pair is what a suite compares.
type pair struct {
	previous, current version
	notes             []note // about their differences
	withReleaseTier   bool
}

// suite finds differences. prepare returns a function for one attempt.
type suite struct {
	part    string // the test that runs the suite
	name    string
	group   harness.Group
	prepare func(*testing.T, pair) attempt
}

// ownSlots is the group of a suite whose tests wait for slots themselves. If the suite held one, they could wait for ever.
const ownSlots harness.Group = -1

// attempt returns differences, each with a text that helps to understand it. After the first attempt, doubted has the
// differences that are still in question, and the attempt can omit all other work.
type attempt func(doubted []string) map[string]string

var suites = []suite{
	{"JavaScript", "javascript", harness.Busy, javaScriptTests},
	{"JavaScript", "javascript-bodies", harness.Waiting, javaScriptBodies},
	{"JavaScript", "javascript-consumers", harness.Waiting, javaScriptConsumers},
	{"JavaScript", "javascript-additions", harness.Waiting, javaScriptAdditions},
	{"Python", "python", harness.Waiting, pythonTests},
	{"Python", "python-bodies", harness.Waiting, pythonBodies},
	{"Examples", "examples", ownSlots, exampleTests},
	{"Manual", "manual", ownSlots, manualTests},
	{"Server", "go", harness.Waiting, goTests},
	{"Server", "program", ownSlots, programTests},
	{"Server", "requests", harness.Waiting, replay(streamRequests, folderRequests, subscriptionRequests, groupRequests,
		accessRequests, requestsToFullFolder, requestsOfOtherPages)},
	{"Server", "commands", harness.Waiting, replay(commands, restores, defaults)},
	{"Server", "live", harness.Waiting, replay(pausedReads, silentReads, endingReads, readsOfOneUser)},
	{"Server", "container", harness.Busy, replay(loadOfBackend, loadOfUser, loadOfAnonymous)},
	{"Server", "slow", harness.Waiting, replay(slowClients, slowClientsInContainer)},
	{"Server", "signals", harness.Waiting, replay(signalsToServe, signalsToDev)},
	{"Server", "cluster", harness.Waiting, replay(clusterOfThree, restoreBesideOldNodes)},
}

// Only the last part needs the program of the release.
func TestPreviousJavaScript(t *testing.T) { compare(t, extract) }
func TestPreviousPython(t *testing.T)     { compare(t, extract) }
func TestPreviousExamples(t *testing.T)   { compare(t, extract) }
func TestPreviousManual(t *testing.T)     { compare(t, extract) }
func TestPreviousServer(t *testing.T)     { compare(t, build) }

// compare runs the suites of the calling test.
func compare(t *testing.T, release func(t *testing.T, commit string) version) {
	harness.Require(t)
	harness.NeedHistory(t)
	if !harness.Soak() {
		t.Parallel()
	}
	commit := *previousCommit
	if commit == "" {
		commit = lastRelease(t)
	}
	p := pair{previous: release(t, commit), current: build(t, *currentCommit), withReleaseTier: harness.WithReleaseTier()}
	if *currentCommit == "" {
		p.notes = readDifferences(t)[commit]
	}
	for _, s := range suites {
		if "TestPrevious"+s.part != t.Name() {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			if slices.Contains(slowSuites, s.name) {
				harness.ReleaseTier(t)
			}
			if s.group != ownSlots {
				harness.Parallel(t, s.group)
			} else if !harness.Soak() {
				t.Parallel()
			}
			unlisted, unused := judge(s.prepare(t, p), linesOf(p.notes, s.name))
			reportUnlisted(t, commit, s.name, unlisted)
			for _, line := range unused {
				if !p.withReleaseTier && strings.HasSuffix(line, ": "+fails) {
					continue // It can name a test that this tier does not run.
				}
				t.Errorf("this difference no longer occurs; remove it from %s:\n  %s %s", differencesFile, s.name, line)
			}
		})
	}
}

// judge returns the unlisted differences of the steps that have one in each attempt, and the listed lines that match a
// difference in no attempt. It does not ask for the same difference each time, because that can have a random value.
func judge(run attempt, listed []string) (unlisted map[string]string, unused []string) {
	unused = slices.DeleteFunc(slices.Clone(listed), func(line string) bool { return strings.HasSuffix(line, ": "+hangs) })
	for i := range attempts {
		found := run(keys(unlisted))
		remaining := map[string]string{}
		for difference, explanation := range found {
			covers := func(line string) bool { return matches(line, difference) }
			unused = slices.DeleteFunc(unused, covers)
			step, _, _ := strings.Cut(difference, ": ")
			isDoubted := slices.ContainsFunc(keys(unlisted), func(earlier string) bool { return strings.HasPrefix(earlier, step+": ") })
			if (i == 0 || isDoubted) && !slices.ContainsFunc(listed, covers) {
				// The first attempt has the real conditions, and a later one can fail for another reason.
				if earlier := unlisted[difference]; earlier != "" && !strings.HasSuffix(earlier, explanation) {
					explanation = earlier + "\nIn the next attempt:\n" + explanation
				}
				remaining[difference] = explanation
			}
		}
		unlisted = remaining
		if len(unlisted) == 0 && len(unused) == 0 {
			break
		}
	}
	return unlisted, unused
}

// build returns a commit, or the checkout if commit is empty.
func build(t *testing.T, commit string) version {
	if commit == "" {
		return version{harness.Root(t), harness.Binary(t)}
	}
	source, program := harness.BuildRelease(t, commit)
	return version{source, program}
}

// extract returns a commit without its program.
func extract(t *testing.T, commit string) version {
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	mustRun(t, harness.Root(t), "git", "archive", "--output", archive, commit)
	mustRun(t, dir, "tar", "-xf", archive)
	return version{source: dir}
}

func lastRelease(t *testing.T) string {
	words := strings.Fields(readFile(t, filepath.Join(harness.Root(t), "test", "releases", "commits.txt")))
	return words[len(words)-1]
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func writeFile(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOnlyLastingAndUnlistedDifferencesFail(t *testing.T) {
	found := [][]string{
		{"a: + listed", "b: + everywhere", "c: + everywhere", "d: + lasting", "e: + passing", "r: + 1"},
		{"a: + listed", "d: + lasting", "r: + 2", "f: + late", "g: + rare"},
		{"d: + lasting", "e: + passing", "f: + late", "r: + 3"},
	}
	run := func([]string) map[string]string {
		differences := map[string]string{}
		for _, difference := range found[0] {
			differences[difference] = ""
		}
		found = found[1:]
		return differences
	}
	unlisted, unused := judge(run, []string{"a: + listed", "*: + everywhere", "g: + rare", "*: + last", "h: + lasting"})
	if got, want := keys(unlisted), []string{"d: + lasting", "r: + 3"}; !slices.Equal(got, want) {
		t.Fatalf("unlisted: got %q, want %q", got, want)
	}
	if want := []string{"*: + last", "h: + lasting"}; !slices.Equal(unused, want) {
		t.Fatalf("unused: got %q, want %q", unused, want)
	}
}
