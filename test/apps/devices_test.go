package apps

// These tests run the programs of docs/guides/devices.md as the page prints them.

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	fleetWindow = 2 * time.Second // in place of a minute
	fleetTick   = time.Second
	silentTicks = 6
)

func TestDeviceGuideSurvivesKillsOutageRetentionAndErase(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	steady := []string{"acme/1", "acme/2", "acme/3"}
	f := startFleet(t, 3, append([]string{"acme/flood", "globex/1"}, steady...)...)
	var received sync.Map // the body of each Idempotency-Key
	var calls atomic.Int64
	f.serveEndpoints(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || r.URL.Path != "/acme" || calls.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		received.Store(r.Header.Get("Idempotency-Key"), string(body))
	}, "acme", "globex")
	workers := map[string]program{}
	for _, name := range []string{"clock", "minutes", "silence", "hooks"} {
		workers[name] = f.start("node " + name + ".mjs")
		f.await("mainstem subscription set-lease " + name + " 2s")
	}
	dashboard := f.start("node dashboard.mjs acme")
	devices := map[string]program{}
	for _, name := range append(steady, "globex/1") {
		devices[name] = f.startDevice(name)
	}
	dashboard.waitOutput(t, "acme/3")

	killWorkers := func() {
		for name, worker := range workers {
			f.awaitMore("clock", 1)
			worker.Kill()
			workers[name] = f.start("node " + name + ".mjs")
		}
	}
	f.outlastSilence(workers["clock"], devices)
	killWorkers()
	leader := f.cluster.Leader()
	leader.Kill()
	killWorkers()
	leader.Start()

	f.run(`mainstem stream append fleet/globex/hooks '"pending"'`)
	f.run("mainstem stream delete --prefix fleet/globex/ --erase --yes")
	devices["globex/1"].waitOutput(t, "NotFoundError")
	f.floodPastRetention("acme/flood")
	for _, device := range devices {
		device.Kill()
	}
	killWorkers()

	// Every device is now silent for the first time. A rewind then repeats all work.
	names := append(steady, "acme/flood")
	f.awaitCount("fleet/acme/hooks", len(names))
	f.run("mainstem subscription rewind --all minutes && mainstem subscription rewind --all silence")
	for _, name := range []string{"minutes", "silence", "hooks"} {
		f.awaitBacklog(name, "0 streams$")
	}
	var alarms, cells []string
	for _, name := range names {
		readings := f.read("fleet/" + name + "/readings")
		f.checkMinutes(name, readings)
		last := readings[len(readings)-1]
		alarms = append(alarms, fmt.Sprintf(`{"type":"silent","device":%q,"since":%q}`, filepath.Base(name), last.Time))
		if name != "acme/flood" {
			checkCounter(t, readings)
			cells = append(cells, fmt.Sprintf("fleet/%s/readings=%d", name, len(readings)))
		}
	}
	var got []string
	for _, body := range received.Range {
		got = append(got, fmt.Sprint(body))
	}
	if slices.Sort(got); !slices.Equal(got, alarms) {
		t.Errorf("got the webhooks %q, want %q", got, alarms)
	}
	dashboard.waitOutput(t, strings.Join(cells, " ")+"\n")
	f.checkWarehouse(names)
	if got := f.run("mainstem stream list fleet/"); strings.Contains(got, "globex") {
		t.Errorf("got %s, want no stream of the erased customer", got)
	}

	f.run("mainstem stream update fleet/acme/1/readings --retain-age 1s")
	f.await(`[ "$(mainstem stream read -q fleet/acme/1/readings)" = "[]" ]`)
	f.start("node dashboard.mjs acme").waitOutput(t, strings.Join(cells, " ")+"\n")
	for name, worker := range workers {
		if !worker.Running() {
			t.Errorf("%s has ended", name)
		}
	}
}

func TestDeviceOfTheGuideKeepsItsReadingsAfterAClockJump(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	f := startFleet(t, 1, "acme/1")
	writeScript(t, f.dir, "ahead.mjs", "const now = Date.now; Date.now = () => now() + 365 * 86400_000")
	for i, step := range []struct {
		node  string
		warns bool
	}{{"node --import ./ahead.mjs", false}, {"node", true}, {"GENERATION=9 node", false}, {"GENERATION=10 node", false}, {"node", true}} {
		out := f.run(fmt.Sprintf("echo %d | DS_TOKEN=$(cat acme-1.key) %s device.mjs acme/1", i+1, step.node))
		if strings.Contains(out, "raise GENERATION") != step.warns {
			t.Errorf("step %d: got the output %q, want a warning: %t", i, out, step.warns)
		}
	}
	readings := f.read("fleet/acme/1/readings")
	if checkCounter(t, readings); len(readings) != 5 {
		t.Errorf("got %d readings, want 5", len(readings))
	}
	f.start("node dashboard.mjs acme").waitOutput(t, "fleet/acme/1/readings=5\n")
}

func TestAggregatesOfTheDeviceGuideNeedNoRequestPerReading(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	const readings, results = "fleet/acme/1/readings", "fleet/acme/1/minutes"
	f := startFleet(t, 1, "acme/1")
	writeScript(t, f.dir, "array.json", "["+strings.Repeat(`{"celsius":1},`, 19_999)+`{"celsius":1}]`)
	writeScript(t, f.dir, "trace.mjs", "const send = fetch; globalThis.fetch = (url, init) => (console.log(url), send(url, init))")
	worker := f.start("node --import ./trace.mjs minutes.mjs")
	f.await("mainstem subscription show minutes")
	create := func(name string) string { return " && mainstem stream create --content-type json " + name }
	flood := "mainstem stream append " + readings + " < array.json"
	for _, command := range []string{
		flood,
		"mainstem subscription rewind --all minutes",
		"mainstem stream delete " + results + create(results) + " && mainstem subscription rewind --all minutes",
		"mainstem stream delete --prefix fleet/acme/ --erase --yes" + create(results) + create(readings) + " && " + flood,
	} {
		f.run(command)
		f.awaitCount(results, 1)
		f.awaitBacklog("minutes", "0 streams$")
		f.checkMinutes("acme/1", f.read(readings))
	}
	if got := strings.Count(fileText(t, worker.logPath), results); got == 0 || got > 100 {
		t.Errorf("got %d requests for %s, want a few for each pass over the readings", got, results)
	}
}

func TestSlowEndpointsOfTheDeviceGuideDelayNoOther(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	const slow = 40
	f := startFleet(t, 1)
	customers := []string{"healthy"}
	for i := range slow {
		customers = append(customers, fmt.Sprint("slow-", i))
	}
	var hanging atomic.Int64
	var overtook atomic.Bool
	f.serveEndpoints(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) // The server notices a closed connection only after the body.
		if r.URL.Path != "/healthy" {
			hanging.Add(1)
			defer hanging.Add(-1)
			<-r.Context().Done()
		} else if hanging.Load() == slow {
			overtook.Store(true)
		}
	}, customers...)
	send := func(customer string) {
		options := client.AppendOptions{ContentType: "application/json", Create: true}
		if _, err := f.backend.Append(t.Context(), "fleet/"+customer+"/hooks", []byte("1"), options); err != nil {
			t.Fatal(err)
		}
	}
	for _, customer := range customers {
		send(customer)
	}
	f.start("node hooks.mjs")
	harness.Eventually(t, stepTimeout, "a delivery while all slow endpoints hang", func() error {
		if overtook.Load() {
			return nil
		}
		send("healthy")
		return fmt.Errorf("%d calls hang", hanging.Load())
	})
}

// fleet is a cluster with the keys and rules of the guide, and a directory with its programs.
type fleet struct {
	t       *testing.T
	dir     string
	cluster *harness.Cluster
	backend *client.Client
}

// startFleet starts the nodes, and registers devices such as acme/1.
func startFleet(t *testing.T, nodes int, devices ...string) *fleet {
	f := &fleet{t: t, dir: t.TempDir()}
	for _, name := range strings.Fields("fleet.toml device.mjs dashboard.mjs minutes.mjs clock.mjs silence.mjs hooks.mjs load.py") {
		writeScript(t, f.dir, name, codeBlock(t, "devices.md", name))
	}
	if err := os.Symlink(harness.Binary(t), filepath.Join(f.dir, "mainstem")); err != nil {
		t.Fatal(err)
	}
	f.cluster = harness.NewCluster(t, nodes, "--config", f.dir+"/fleet.toml", "--auth-keys", f.dir+"/keys.toml")
	page := fileText(t, filepath.Join(harness.Root(t), "docs", "guides", "devices.md"))
	forDevice := func(name, pattern string) {
		id := strings.Replace(name, "/", "-", 1)
		customer, device, _ := strings.Cut(name, "/")
		command := submatch(t, page, pattern)
		if device == "flood" { // At the rate of the guide, it would need an hour to reach its retention limit.
			command = strings.Replace(command, "--bytes-per-second 4KiB", "", 1)
		}
		f.run(strings.NewReplacer("acme/1", name, "acme-1", id, "device.key", id+".key", "acme", customer, " 1/", " "+device+"/").
			Replace(command))
	}
	f.run(submatch(t, page, `(?s)\$ (\(umask 077; mainstem auth new-key --name backend.*?keys\.toml)`))
	for _, name := range devices {
		forDevice(name, `(?s)\$ (\(umask 077; mainstem auth new-key --name acme-1.*?keys\.toml)`)
	}
	f.cluster.Start()
	f.cluster.WaitReady()
	for _, name := range devices {
		forDevice(name, `(?s)\$ (for name in hooks.*?done)`)
	}
	var urls []string
	for _, origin := range f.cluster.URLs() {
		urls = append(urls, origin+"/v1/stream")
	}
	key := strings.TrimSpace(fileText(t, f.dir+"/backend.key"))
	var err error
	f.backend, err = client.New(client.Config{URL: urls[0], OtherURLs: urls[1:], Authorization: "Bearer " + key, RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.backend.Close() })
	return f
}

// start runs a shell command in the directory, with the key of the backend.
func (f *fleet) start(command string) program {
	f.t.Helper()
	return startProgram(f.t, []string{
		"PATH=" + f.dir + ":" + os.Getenv("PATH"), "DS_URL=" + strings.Join(f.cluster.URLs(), ","),
		fmt.Sprint("WINDOW_SECONDS=", fleetWindow.Seconds()), fmt.Sprint("TICK_SECONDS=", fleetTick.Seconds()),
	}, "bash", "-c", "cd '"+f.dir+"'; [ ! -e backend.key ] || export DS_TOKEN=$(cat backend.key); "+command)
}

func (f *fleet) run(command string) string {
	f.t.Helper()
	return outputAfterSuccess(f.t, f.start(command))
}

// startDevice reports the temperatures 1, 2, 3 and so on.
func (f *fleet) startDevice(name string) program {
	return f.start(fmt.Sprintf("while sleep 0.2; do echo $((++n)); done | DS_TOKEN=$(cat %s.key) node device.mjs %s",
		strings.Replace(name, "/", "-", 1), name))
}

// serveEndpoints gives each customer the webhook endpoint /CUSTOMER on the loopback address.
func (f *fleet) serveEndpoints(handler http.HandlerFunc, customers ...string) {
	server := httptest.NewServer(handler)
	f.t.Cleanup(server.Close)
	var entries []string
	for _, name := range customers {
		entries = append(entries, fmt.Sprintf(`"fleet/%s/hooks": "%s/%[1]s"`, name, server.URL))
	}
	writeScript(f.t, f.dir, "endpoints.json", "{"+strings.Join(entries, ",")+"}")
}

// fleetMessage is a line of `stream read --long --json`.
type fleetMessage struct {
	Time    string
	Message json.RawMessage
}

func (m fleetMessage) celsius() (value float64, isValid bool) {
	var reading struct{ Celsius *float64 }
	if json.Unmarshal(m.Message, &reading) != nil || reading.Celsius == nil {
		return 0, false
	}
	return *reading.Celsius, true
}

func (f *fleet) read(stream string) (messages []fleetMessage) {
	f.t.Helper()
	for line := range strings.Lines(f.run("mainstem stream read --long --json --quiet " + stream)) {
		var m fleetMessage
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			f.t.Fatalf("%s: %.200s: %v", stream, line, err)
		}
		messages = append(messages, m)
	}
	return messages
}

// await repeats a shell command until it succeeds.
func (f *fleet) await(command string) {
	f.t.Helper()
	f.run("until " + command + "; do sleep 0.2; done")
}

func (f *fleet) count(stream string) int {
	f.t.Helper()
	info, err := f.backend.Head(f.t.Context(), stream)
	if err != nil {
		f.t.Fatal(err)
	}
	return int(*info.NextIndex)
}

func (f *fleet) awaitCount(stream string, count int) {
	f.t.Helper()
	harness.Eventually(f.t, stepTimeout, "messages in "+stream, func() error {
		if got := f.count(stream); got < count {
			return fmt.Errorf("got %d, want %d", got, count)
		}
		return nil
	})
}

func (f *fleet) awaitMore(stream string, count int) {
	f.t.Helper()
	f.awaitCount(stream, f.count(stream)+count)
}

func (f *fleet) awaitBacklog(subscription, form string) {
	f.t.Helper()
	f.await(fmt.Sprintf("mainstem subscription show %s | grep '^backlog  *%s'", subscription, form))
}

// outlastSilence stops the cluster for longer than the alarm's period. The devices return only after the clock has
// ticked again, and the alarm has looked at each of them.
func (f *fleet) outlastSilence(clock program, devices map[string]program) {
	all := slices.Collect(maps.Values(devices))
	signal := func(s syscall.Signal, programs ...program) {
		for _, p := range programs {
			if err := p.Signal(s); err != nil {
				f.t.Fatal(err)
			}
		}
	}
	awaitReadings := func() {
		for name := range devices {
			f.awaitMore("fleet/"+name+"/readings", 1)
		}
	}
	awaitReadings()
	ticks := f.count("clock")
	signal(syscall.SIGSTOP, all...)
	f.cluster.Kill()
	time.Sleep((silentTicks + 2) * fleetTick)
	f.cluster.Start()
	f.awaitCount("clock", ticks+2)
	signal(syscall.SIGSTOP, clock)
	f.cluster.WaitReady()
	f.awaitBacklog("silence", "0 streams")
	signal(syscall.SIGCONT, all...)
	awaitReadings()
	signal(syscall.SIGCONT, clock)
}

// floodPastRetention lets a device exceed the size limit of the rule before its readings are aggregated, and then send
// invalid readings.
func (f *fleet) floodPastRetention(name string) {
	stream := "fleet/" + name + "/readings"
	writeScript(f.t, f.dir, "large.json", `{"celsius":5,"padding":"`+strings.Repeat("x", 3<<20)+`"}`)
	writeScript(f.t, f.dir, "invalid.json", `[null, {"celsius":"\ud800"}, {"celsius":"warm"}, {"celsius":5}]`)
	f.run("mainstem subscription pause minutes && mainstem subscription pause silence")
	f.run(fmt.Sprintf("export DS_TOKEN=$(cat %s.key); for file in $(yes large | head -8) invalid; do "+
		"mainstem stream append --content-type json %s < $file.json || exit; done", strings.Replace(name, "/", "-", 1), stream))
	f.await("! mainstem stream read --quiet --offset index:1 " + stream + " > /dev/null") // Six large readings remain.
	f.run("mainstem subscription resume minutes && mainstem subscription resume silence")
}

func checkCounter(t *testing.T, readings []fleetMessage) {
	t.Helper()
	for i, reading := range readings {
		if got, _ := reading.celsius(); got != float64(i+1) {
			t.Fatalf("got the reading %s, want the temperature %d", reading.Message, i+1)
		}
	}
}

type aggregate struct{ Count, Sum float64 }

func (a aggregate) plus(b aggregate) aggregate { return aggregate{a.Count + b.Count, a.Sum + b.Sum} }

// checkMinutes compares the aggregates of a device with its readings.
func (f *fleet) checkMinutes(name string, readings []fleetMessage) {
	got, want := map[int64]aggregate{}, map[int64]aggregate{}
	for _, reading := range readings {
		at, err := time.Parse(time.RFC3339, reading.Time)
		if err != nil {
			f.t.Fatal(err)
		}
		if celsius, isValid := reading.celsius(); isValid {
			minute := at.Truncate(fleetWindow).Unix()
			want[minute] = want[minute].plus(aggregate{1, celsius})
		}
	}
	for _, m := range f.read("fleet/" + name + "/minutes") {
		var row struct {
			Minute time.Time
			aggregate
		}
		if err := json.Unmarshal(m.Message, &row); err != nil {
			f.t.Fatal(err)
		}
		got[row.Minute.Unix()] = got[row.Minute.Unix()].plus(row.aggregate)
	}
	if !maps.Equal(got, want) {
		f.t.Errorf("%s: got the aggregates %v, want %v", name, got, want)
	}
	f.t.Logf("%s: %d readings in %d windows", name, len(readings), len(want))
}

// checkWarehouse loads yesterday, and today twice. It compares each device's count and average with its stream.
func (f *fleet) checkWarehouse(names []string) {
	load := harness.Need(f.t, python) + " load.py"
	got := strings.Fields(f.run(fmt.Sprintf("%s > /dev/null && %[1]s $(date -u +%%F) > /dev/null && %[1]s $(date -u +%%F)", load)))
	if len(got) != 3*len(names) {
		f.t.Fatalf("got %q, want a row for each of %q", got, names)
	}
	for i, name := range names {
		var valid aggregate
		count := 0
		for _, reading := range f.read("fleet/" + name + "/readings") {
			if celsius, isValid := reading.celsius(); isValid {
				valid = valid.plus(aggregate{1, celsius})
			}
			if !strings.Contains(string(reading.Message), `\ud800`) {
				count++
			}
		}
		average, _ := strconv.ParseFloat(got[3*i+2], 64) // 0 is no valid result.
		if got[3*i+1] != strconv.Itoa(count) || average != valid.Sum/valid.Count {
			f.t.Errorf("%s: got %q, want %d readings with the average %v", name, got[3*i:3*i+3], count, valid.Sum/valid.Count)
		}
	}
}
