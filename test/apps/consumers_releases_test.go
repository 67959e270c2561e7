package apps

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
)

// libraryCommits has the releases whose consumers are compared. The checkout has no commit.
var libraryCommits = map[string]string{"0.5.0": "f8ea14a8", "0.6.0": "f94f4d4c", "checkout": ""}

// behaviour is what an application notices of an incident.
type behaviour struct {
	Progress []string // the streams that completed a call while the slow call ran
	Order    []int    // the messages of the slow stream, in the order in which each completed last
	Peak     int      // the most calls at once for the slow stream
	PeakAll  int      // the most calls at once
}

// incident happens while the first call of the stream "slow" runs. Two messages wait behind that call.
type incident struct {
	settings consumerSettings
	happen   func(*incidentRun)
	want     behaviour
	except   map[string]behaviour // by release
}

var (
	inOrder   = []int{0, 1, 2}
	overtaken = behaviour{Progress: []string{"other", "slow"}, Order: []int{1, 2, 0}, Peak: 2, PeakAll: 2}
)

var incidents = map[string]incident{
	"slow": {
		settings: consumerSettings{Concurrency: 3},
		happen:   (*incidentRun).fillAllSlots,
		want:     behaviour{Progress: []string{"a", "b", "c", "other"}, Order: inOrder, Peak: 1, PeakAll: 3},
	},
	"failures": {
		settings: consumerSettings{Concurrency: 2},
		happen:   (*incidentRun).failBesideAStandby,
		want:     behaviour{Progress: []string{"other"}, Order: inOrder, Peak: 1, PeakAll: 2},
	},
	"rewind": {
		settings: consumerSettings{Concurrency: 2, LeaseSeconds: 10},
		happen:   (*incidentRun).rewindSlowStream,
		want:     behaviour{Progress: []string{"other"}, Order: inOrder, Peak: 1, PeakAll: 2},
		except:   map[string]behaviour{"0.5.0": {Order: inOrder, Peak: 1, PeakAll: 1}, "0.6.0": overtaken},
	},
	"outage": {
		settings: consumerSettings{Concurrency: 2, LeaseSeconds: 10},
		happen:   (*incidentRun).outlastTheLease,
		want:     behaviour{Progress: []string{"other"}, Order: inOrder, Peak: 1, PeakAll: 2},
		except:   map[string]behaviour{"0.5.0": {Order: inOrder, Peak: 1, PeakAll: 1}, "0.6.0": overtaken},
	},
	"webhook": {
		settings: consumerSettings{Concurrency: 1, Seconds: 2},
		happen:   func(*incidentRun) {}, // The call outlasts its request.
		want:     behaviour{Order: inOrder, Peak: 1, PeakAll: 1},
		except:   map[string]behaviour{"0.6.0": {Progress: []string{"other"}, Order: inOrder, Peak: 1, PeakAll: 2}},
	},
}

// incidentRun is one incident with one library.
type incidentRun struct {
	scene
	slowGate, otherGate chan struct{} // hold the first call of the slow stream, and the other streams' valid calls
	isCut               atomic.Bool

	mu            sync.Mutex // guards the remaining fields
	hasBegun      bool
	running       map[string]int
	peak, peakAll int
	progress      map[string]bool
	order         []int
}

// The same programs, with the options of 0.5.0, run against today's server. The checkout must keep the order and the
// concurrency limits of 0.5.0, and stall no stream that either release lets advance.
func TestConsumerProgramsBehaveAsWithEarlierReleases(t *testing.T) {
	harness.ReleaseTier(t)
	harness.Parallel(t, harness.Busy)
	harness.NeedHistory(t)
	cluster := harness.StartCluster(t, 1, "--webhooks-allow-insecure")
	c := clusterClient(t, cluster)
	var running sync.WaitGroup
	defer running.Wait()
	for release, commit := range libraryCommits {
		for language, cmd := range programsOf(t, commit) {
			process := runConsumerProcess(t, language, cmd)
			for name, i := range incidents {
				name = language + "-" + release + "-" + name
				running.Go(func() {
					t.Run(name, func(t *testing.T) {
						log := &consumerLog{mayOverlap: true}
						i.play(scene{T: t, consumerLog: log, name: name, url: cluster.URLs()[0], client: c, process: process}, release)
					})
				})
			}
		}
	}
}

// programsOf returns the program of each language, with the libraries of a commit.
func programsOf(t *testing.T, commit string) map[string]*exec.Cmd {
	t.Helper()
	root, dir := harness.Root(t), t.TempDir()
	source, goProgram := root, filepath.Join(dir, "consumer")
	if commit != "" {
		source = dir
		harness.Output(t, root, "git", "archive", "--output", filepath.Join(dir, "source.tar"), commit,
			"go.mod", "go.sum", "client", "internal", "stream", "sdk/js/package.json", "sdk/js/src", "sdk/python/src")
		harness.Output(t, dir, "tar", "-xf", "source.tar")
		if err := os.CopyFS(filepath.Join(dir, "test/apps/testdata/consumer"), os.DirFS("testdata/consumer")); err != nil {
			t.Fatal(err)
		}
	}
	harness.Output(t, source, "go", "build", "-buildvcs=false", "-o", goProgram, "./test/apps/testdata/consumer")
	node := strings.TrimSpace(harness.Output(t, root, "bash", "sdk/js/setup.sh", "node"))
	programs := map[string]*exec.Cmd{
		"go":         exec.Command(goProgram),
		"javascript": exec.Command(node, "consumers.mjs", filepath.Join(source, "sdk/js/src/index.ts")),
	}
	for _, language := range []string{"async", "blocking"} {
		programs[language] = exec.Command(harness.Need(t, python), "consumers.py", language)
		programs[language].Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(source, "sdk/python/src"))
	}
	return programs
}

func (i incident) play(s scene, release string) {
	want, isException := i.except[release]
	if !isException {
		want = i.want
	}
	r := &incidentRun{
		scene: s, slowGate: make(chan struct{}), otherGate: make(chan struct{}),
		running: map[string]int{}, progress: map[string]bool{},
	}
	s.append("slow", 0)
	s.append("slow", 1)
	end := s.append("slow", 2)
	s.behindProxy(r.proxyStatus).start(i.settings, r.handle)
	if i.settings.Seconds > 0 {
		s.serveWebhook(4 * time.Second)
	}
	s.await(s.T, 1, "call", "")
	i.happen(r)
	if want.Peak > 1 { // Otherwise the peak would depend on whether the next call meets those that overtake.
		s.awaitAcknowledged("slow", end)
	}
	otherEnd := s.append("other", 10)
	close(r.otherGate)
	harness.Eventually(s, stepTimeout, "the progress", func() error {
		if got := r.behaviour(); len(got.Progress) < len(want.Progress) {
			return fmt.Errorf("got %+v, want %+v", got, want)
		}
		return nil
	})
	time.Sleep(2 * pastGrace) // time for a wrong call
	got := r.behaviour()
	close(r.slowGate)
	s.awaitAcknowledged("slow", end)
	s.awaitAcknowledged("other", otherEnd)
	s.await(s.T, 1, "finish", "")
	final := r.behaviour()
	got.Order, got.Peak = final.Order, final.Peak
	s.equal("the behaviour", got, want)
}

// handle fails for negative messages.
func (r *incidentRun) handle(e consumerEvent) (fails bool) {
	stream := path.Base(e.Stream)
	r.mu.Lock()
	isFirst := !r.hasBegun
	r.hasBegun = true
	r.running[stream]++
	r.running[""]++
	r.peak, r.peakAll = max(r.peak, r.running["slow"]), max(r.peakAll, r.running[""])
	r.mu.Unlock()
	if isFirst {
		r.waitFor(r.slowGate)
		defer r.add(consumerEvent{Kind: "finish"})
	} else if e.Message > 2 {
		r.waitFor(r.otherGate)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running[stream]--
	r.running[""]--
	if stream == "slow" {
		r.order = append(slices.DeleteFunc(r.order, func(n int) bool { return n == e.Message }), e.Message)
	}
	if e.Message >= 0 {
		r.progress[stream] = true
	}
	return e.Message < 0
}

func (r *incidentRun) behaviour() behaviour {
	r.mu.Lock()
	defer r.mu.Unlock()
	return behaviour{slices.Sorted(maps.Keys(r.progress)), slices.Clone(r.order), r.peak, r.peakAll}
}

func (r *incidentRun) fillAllSlots() {
	for _, stream := range []string{"a", "b", "c"} {
		r.append(stream, 10)
	}
	r.await(r.T, 3, "call", "")
	time.Sleep(time.Second) // time for a wrong call
}

func (r *incidentRun) failBesideAStandby() {
	r.worker("standby", consumerSettings{}, r.handle)
	for _, stream := range []string{"a", "b", "c"} {
		r.append(stream, -1)
		r.await(r.T, 1, "call", "/"+stream)
	}
}

// rewindSlowStream awaits no report of the lost lease, because 0.5.0 makes it only after the slow call.
func (r *incidentRun) rewindSlowStream() {
	r.manage(http.MethodPost, "/rewind", `{"stream":"`+r.name+`/slow","offset":"-1"}`)
}

func (r *incidentRun) outlastTheLease() {
	r.isCut.Store(true)
	time.Sleep(10*time.Second + pastGrace)
	r.isCut.Store(false)
}

func (r *incidentRun) proxyStatus(*http.Request) int {
	if r.isCut.Load() {
		return http.StatusBadGateway
	}
	return 0
}
