package promises

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/test/harness"
)

const (
	jsonType       = "application/json"
	asText         = "Content-Type " + text + " "
	asJSON         = "Content-Type " + jsonType + " "
	asBinary       = "Content-Type application/octet-stream "
	tierLocalBytes = 512 << 10    // more than one dataset
	packedBytes    = 20 << 10     // An append of this size stays in a kept segment.
	century        = "3153600000" // in seconds; a shorter lifetime would let the fixtures expire
)

// The first version has another name for the header of a trim.
const trimHeader, firstTrimHeader = "Stream-Earliest-Offset", "Stream-Retention-Horizon"

// dataKinds lists what a release can store, with the first release that supports it. The functions store and age add
// erased and archived data.
var dataKinds = []struct {
	since string
	store func(*dataset)
}{
	{"effc3ce", storeContents},
	{"effc3ce", storeLifetimes},
	{"effc3ce", storeProducers},
	{"effc3ce", storeForks},
	{"effc3ce", storeTrimmed},
	{"effc3ce", storePullWake},
	{"effc3ce", storeWebhook},
	{"51a6fae", storeSubOffsetForks},
	{"51a6fae", storeLease},
	{"51a6fae", storeCompacted},
	{"d9fb790", storeNumbers},
	{"d9fb790", storeCheckpoints},
	{"d9fb790", storeKeptSegments},
	{"d9fb790", storeRuled},
	{"d9fb790", storeChangedPolicies},
	{"d9fb790", storeWakeOptions},
	{"0ad1fcd", storeConditional},
	{"76d0d314", storeLabels},
	{"76d0d314", storeCloseReasons},
	{"82e47314", storeStatedReasons},
	{"82e47314", storeBlocks},
	{"224a57c2", storeCloseCauses},
	{"224a57c2", storeBlockNames},
	{"224a57c2", storeLargeCreation},
	{"224a57c2", storeWaitingRun},
	{"f8ea14a8", storeBacklog},
	{"f94f4d4c", storeGroup},
	{"f94f4d4c", storeMessageIDs},
	{"a487b57d", storePaused},
	{"a487b57d", storeWriteOnce},
	{"cd8817d4", storeTimers},
	{"cd8817d4", storeWillMark},
}

// sharedSequels need no value from the run of the release, so they also continue the data of a fixture.
var sharedSequels = []struct {
	since  string
	resume func(*dataset)
}{
	{"effc3ce", resumeProducers},
	{"effc3ce", resumeForks},
	{"51a6fae", resumeLease},
	{"51a6fae", resumeCompacted},
	{"d9fb790", resumeRuled},
	{"d9fb790", resumeChangedPolicies},
	{"f8ea14a8", resumeBacklog},
	{"f94f4d4c", resumeGroup},
	{"f94f4d4c", resumeMessageIDs},
	{"a487b57d", resumePaused},
	{"a487b57d", resumeWriteOnce},
	{"cd8817d4", resumeTimers},
}

// dataset is data of all kinds below one prefix.
type dataset struct {
	t          *testing.T
	prefix     string
	trimHeader string
	node       *harness.Node // receives the requests
	client     *harness.Client
	questions  []question // Their responses describe the data.
	resumed    int        // number of questions before the first sequel; 0 until then
	sequels    []func()   // They continue the work with today's program, and check what no response shows.
	leased     []string   // names of the streams with a writer lease
	isRestored bool       // The sequels run after a restore, which has expired these leases.
	hookAddr   string     // If set, the node can send webhooks only to this address.
}

func (r *release) newDataset(t *testing.T, prefix string) *dataset {
	d := &dataset{t: t, prefix: prefix, trimHeader: firstTrimHeader}
	if r.since(t, "51a6fae") {
		d.trimHeader = trimHeader
	}
	for _, sequel := range sharedSequels {
		if r.since(t, sequel.since) {
			d.later(func() { sequel.resume(d) })
		}
	}
	return d
}

// store stores a dataset through a node.
func (r *release) store(t *testing.T, n *harness.Node, prefix string) *dataset {
	t.Helper()
	d := r.newDataset(t, prefix)
	d.node, d.client = n, n.Client()
	defer d.client.CloseIdle()
	for _, kind := range dataKinds {
		if r.since(t, kind.since) {
			kind.store(d)
		}
	}
	if r.since(t, "51a6fae") && !r.since(t, "d9fb790") { // Later releases take a snapshot after an erase; see age.
		storeErased(d)
	}
	d.add(question{method: "GET", path: "/v1/streams?prefix=" + prefix + "/"})
	return d
}

// age moves a dataset to where the release keeps old data. The tier gets all that the dataset has so far. A kept
// segment gets further data, and an erase then drops the log and leaves holes in this segment.
func (r *release) age(t *testing.T, d *dataset) {
	t.Helper()
	if r.since(t, "d9fb790") {
		storeErased(d)
	}
	if r.since(t, "76d0d314") {
		storeReplacedSource(d)
	}
	if r.since(t, "51a6fae") {
		d.archive()
	}
	if !r.since(t, "d9fb790") {
		return
	}
	d.storeLargeAppends("swept")
	if r.since(t, "a487b57d") {
		d.storeMediumAppends("medium-swept")
	}
	r.eraseFolder(t, d)()
	kept, _ := filepath.Glob(filepath.Join(d.node.Dir, "database", "*", "*.seg"))
	if len(kept) == 0 && runtime.GOOS == "linux" { // Other systems copy the bodies.
		t.Fatalf("%s has no kept segment; its file system needs hard links and holes", d.node.Dir)
	}
	hasMediumBody := func(path string) bool {
		segment, _ := os.ReadFile(path)
		return strings.Contains(string(segment), noise(mediumBytes, 8))
	}
	if r.since(t, "a487b57d") && len(kept) > 0 && !slices.ContainsFunc(kept, hasMediumBody) {
		t.Fatalf("no kept segment of %s has a medium append", d.node.Dir)
	}
}

// eraseFolder stores and erases a folder beside a dataset, if the release can do that. The result waits until the
// bytes have left the nodes.
func (r *release) eraseFolder(t *testing.T, d *dataset) (wait func()) {
	t.Helper()
	if !r.since(t, "d9fb790") {
		return func() {}
	}
	defer d.client.CloseIdle()
	folder := d.prefix + "-user/"
	d.request(201, "PUT", harness.StreamPath(folder+"chat"), asBinary, noise(packedBytes, 1))
	id := jsonFields(d.request(200, "DELETE", "/v1/streams?erase=true&prefix="+folder, "", "").Body)[".erase_id"]
	wait = func() {
		status, err := d.node.Status()
		if err != nil {
			d.t.Fatal(err)
		}
		for i := range status.Members { // The tier can take a minute longer.
			d.awaitFact(question{method: "GET", path: "/v1/streams?erase_id=" + id}, fmt.Sprintf(".members[%d].complete", i), "true")
		}
		d.request(404, "HEAD", harness.StreamPath(folder+"chat"), "", "")
	}
	d.later(wait)
	return wait
}

func archivedBytes(n *harness.Node) (bytes float64, err error) {
	a, err := n.Client().Get("/metrics", nil)
	if _, line, _ := strings.Cut(string(a.Body), "\nmainstem_tier_archived_bytes "); err == nil {
		_, err = fmt.Sscan(line, &bytes)
	}
	return bytes, err
}

// archive appends data until the release has moved the dataset to its tier.
func (d *dataset) archive() {
	d.t.Helper()
	defer d.client.CloseIdle()
	before, _ := archivedBytes(d.node)
	d.send(201, "PUT", "large", asText, "")
	for i := range 3 {
		d.send(204, "POST", "large", asText, strings.Repeat(fmt.Sprint(i), tierLocalBytes))
	}
	harness.Eventually(d.t, settleTimeout, "archived data", func() error {
		if got, err := archivedBytes(d.node); got < before+tierLocalBytes {
			return fmt.Errorf("got %v bytes, %v", got, err)
		}
		return nil
	})
}

// resume continues the work of the release through a node of today's program. It can do so once for each copy of
// the data, and drops the questions about the previous copy.
func (d *dataset) resume(n *harness.Node) {
	d.resumed = cmp.Or(d.resumed, len(d.questions))
	d.questions = d.questions[:d.resumed]
	d.node, d.client, d.trimHeader = n, n.Client(), trimHeader
	defer d.client.CloseIdle()
	for _, sequel := range d.sequels {
		sequel()
	}
}

// resumeRestored is resume for a node with the data of a backup.
func (d *dataset) resumeRestored(n *harness.Node) {
	d.isRestored = true
	defer func() { d.isRestored = false }()
	d.resume(n)
}

func (d *dataset) name(stream string) string { return d.prefix + "/" + stream }
func (d *dataset) path(stream string) string { return harness.StreamPath(d.name(stream)) }

func (d *dataset) add(q question) {
	if !slices.Contains(d.questions, q) {
		d.questions = append(d.questions, q)
	}
}

// request sends a request and checks the status. headers has names and values, separated by spaces.
func (d *dataset) request(status int, method, path, headers, body string) harness.Answer {
	d.t.Helper()
	a, err := d.client.Do(d.t.Context(), method, path, harness.Headers(strings.Fields(headers)...), strings.NewReader(body))
	if err != nil || a.Status != status {
		d.t.Fatalf("%s %s with %s at %s: got %s, %v, want %d", method, path, headers, d.node.ID, a, err, status)
	}
	return a
}

// send sends a request for a stream and returns the offset in the response. It adds questions for the
// properties of the stream, and for its data from the start and from this offset.
func (d *dataset) send(status int, method, stream, headers, body string) (offset string) {
	d.t.Helper()
	offset = d.request(status, method, d.path(stream), headers, body).Next()
	d.add(question{method: "HEAD", path: d.path(stream)})
	d.add(question{method: "GET", path: d.path(stream), offset: "-1"})
	if offset != "" {
		d.add(question{method: "GET", path: d.path(stream), offset: offset})
	}
	return offset
}

// repeat sends a POST that changes nothing, and adds it as a question.
func (d *dataset) repeat(status int, path, headers, body string) {
	d.t.Helper()
	d.request(status, "POST", path, headers, body)
	d.add(question{method: "POST", path: path, headers: headers, body: body})
}

// await waits until a read from an offset returns want.
func (d *dataset) await(stream, offset, want string) {
	d.t.Helper()
	d.awaitFact(question{method: "GET", path: d.path(stream), offset: offset}, "data", want)
}

func (d *dataset) awaitFact(q question, name, want string) {
	d.t.Helper()
	harness.Eventually(d.t, settleTimeout, fmt.Sprintf("%s of %+v", name, q), func() error {
		if got := q.ask(d.t, d.client); got[name] != want {
			return fmt.Errorf("got %.200q, want %.200q", got, want)
		}
		return nil
	})
}

// expect checks one fact of the response to a request for a stream, and adds the request as a question. The stream
// can have a query.
func (d *dataset) expect(method, stream, name, want string) {
	d.t.Helper()
	q := question{method: method, path: d.path(stream)}
	if got := q.ask(d.t, d.client); got[name] != want {
		d.t.Fatalf("%s of %+v at %s: got %.200q, want %q", name, q, d.node.ID, got, want)
	}
	d.add(q)
}

// expectPosition checks the offset to which a position redirects.
func (d *dataset) expectPosition(stream, position, offset string) {
	d.t.Helper()
	d.expect("GET", stream+"?offset="+position, "Location", "?offset="+offset)
}

func (d *dataset) later(sequel func()) { d.sequels = append(d.sequels, sequel) }

func (d *dataset) forkOf(stream string) string { return "Stream-Forked-From " + d.path(stream) + " " }

// noise returns bytes that cannot be compressed.
func noise(size int, seed byte) string {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

func storeContents(d *dataset) {
	d.send(201, "PUT", "binary", asBinary, noise(70_000, 0))
	d.send(201, "PUT", "empty", asText, "")
	d.send(201, "PUT", "a%20b/%C3%A4", asText, "escaped name")
	d.send(201, "PUT", "text", asText, "one")
	d.send(204, "POST", "text", asText, strings.Repeat("compressible ", 8000))
	tail := d.send(204, "POST", "text", asText, "three")
	d.send(201, "PUT", "json", asJSON, `[1,{"a":"ä"}]`)
	d.send(204, "POST", "json", asJSON, `[[2,3],null]`)
	d.send(201, "PUT", "closed", asText, "open")
	d.send(204, "POST", "closed", asText+"Stream-Closed true", "end")
	d.repeat(409, d.path("closed"), asText, "late")
	d.send(201, "PUT", "again", asText, "first life")
	d.send(204, "DELETE", "again", "", "")
	d.send(201, "PUT", "again", asText, "second life")
	d.send(201, "PUT", "deleted", asText, "gone")
	d.send(204, "DELETE", "deleted", "", "")
	d.later(func() {
		d.send(204, "POST", "text", asText+`If-Match "`+tail+`"`, "four")
		d.await("text", tail, "four")
		d.send(201, "PUT", "deleted", asText, "new")
		d.await("deleted", "-1", "new")
		// The messages of a release without numbers are counted in the background.
		d.awaitFact(question{method: "HEAD", path: d.path("json")}, "Stream-Next-Index", "4")
	})
}

func storeLifetimes(d *dataset) {
	kinds := map[string]string{"ttl": "Stream-TTL " + century, "expires": "Stream-Expires-At 2100-01-02T03:04:05Z"}
	for stream, header := range kinds {
		d.send(201, "PUT", stream, asText+header, "data")
		d.later(func() {
			d.send(200, "PUT", stream, asText+header, "")
			d.send(409, "PUT", stream, asText, "")
		})
	}
}

func asProducer(id string, epoch, seq int) string {
	return fmt.Sprintf("%sProducer-Id %s Producer-Epoch %d Producer-Seq %d ", asText, id, epoch, seq)
}

func storeProducers(d *dataset) {
	d.send(201, "PUT", "produced", asText, "")
	d.send(200, "POST", "produced", asProducer("p", 3, 0), "a")
	d.send(200, "POST", "produced", asProducer("p", 3, 1)+"Stream-Seq k5", "b")
	d.send(200, "POST", "produced", asProducer("q", 0, 0), "c")
	d.repeat(204, d.path("produced"), asProducer("p", 3, 1), "duplicate")
	d.repeat(403, d.path("produced"), asProducer("p", 2, 0), "old epoch")
	d.repeat(409, d.path("produced"), asProducer("q", 0, 5), "gap")
	d.repeat(409, d.path("produced"), asText+"Stream-Seq k4", "regression")
	d.send(201, "PUT", "finished", asText, "")
	d.send(200, "POST", "finished", asProducer("p", 0, 0)+"Stream-Closed true", "end")
	d.repeat(204, d.path("finished"), asProducer("p", 0, 0)+"Stream-Closed true", "end")
}

func resumeProducers(d *dataset) {
	d.send(200, "POST", "produced", asProducer("p", 3, 2)+"Stream-Seq k6", "d")
	d.await("produced", "-1", "abcd")
}

func storeForks(d *dataset) {
	middle := d.send(201, "PUT", "source", asText, "01234")
	d.send(204, "POST", "source", asText, "56789")
	d.send(201, "PUT", "fork", d.forkOf("source")+"Stream-Fork-Offset "+middle, "")
	d.send(204, "POST", "fork", asText, "F")
	d.send(201, "PUT", "forkling", d.forkOf("fork"), "")
	d.send(204, "DELETE", "source", "", "")
}

func resumeForks(d *dataset) {
	d.send(204, "DELETE", "fork", "", "")
	d.send(204, "POST", "forkling", asText, "G")
	d.await("forkling", "-1", "01234FG")
}

func storeTrimmed(d *dataset) {
	d.send(201, "PUT", "trimmed", asText, "a")
	d.send(201, "PUT", "pin", d.forkOf("trimmed"), "")
	second := d.send(204, "POST", "trimmed", asText, "b")
	third := d.send(204, "POST", "trimmed", asText, "c")
	d.send(204, "POST", "trimmed", asText, "d")
	d.send(204, "PATCH", "trimmed", d.trimHeader+" "+second, "")
	d.send(201, "PUT", "retained", asText+"Stream-Retention-Bytes 4 Stream-Retention-Age "+century, "1111")
	d.send(204, "POST", "retained", asText, "2222")
	d.await("retained", "-1", "2222")
	d.later(func() {
		d.send(204, "PATCH", "trimmed", d.trimHeader+" "+third, "")
		d.await("trimmed", "-1", "d")
		d.await("pin", "-1", "a")
		d.send(204, "POST", "retained", asText, "3333")
		d.await("retained", "-1", "3333")
	})
}

// subscribe creates a subscription for the streams in a folder, and returns its path.
func (d *dataset) subscribe(folder, fields string) string {
	path := harness.StreamPath("__ds/subscriptions/" + d.prefix + "-" + folder)
	d.request(201, "PUT", path, asJSON, fmt.Sprintf(`{"pattern":%q,"lease_ttl_ms":600000,%s}`, d.name(folder+"/*"), fields))
	d.add(question{method: "GET", path: path})
	d.add(question{method: "GET", path: harness.StreamPath("__ds/jwks.json")})
	return path
}

// claim claims a subscription. The result acknowledges an offset of a stream.
func (d *dataset) claim(path, stream string) (ack func(offset string, done bool)) {
	var c struct {
		WakeID     string `json:"wake_id"`
		Generation int
		Token      string
	}
	if err := json.Unmarshal(d.request(200, "POST", path+"/claim", asJSON, `{"worker":"w"}`).Body, &c); err != nil {
		d.t.Fatal(err)
	}
	return func(offset string, done bool) {
		body := fmt.Sprintf(`{"wake_id":%q,"generation":%d,"done":%t,"acks":[{"stream":%q,"offset":%q}]}`,
			c.WakeID, c.Generation, done, d.name(stream), offset)
		h := harness.Headers("Content-Type", jsonType, "Authorization", "Bearer "+c.Token)
		if a, err := d.client.Do(d.t.Context(), "POST", path+"/ack", h, strings.NewReader(body)); err != nil || a.Status != 200 {
			d.t.Fatalf("acknowledge %s: %s, %v", body, a, err)
		}
	}
}

// storePullWake leaves a subscription with an acknowledged offset, further data and a claim.
func storePullWake(d *dataset) {
	d.send(201, "PUT", "wakes", asJSON, "")
	path := d.subscribe("jobs", fmt.Sprintf(`"type":"pull-wake","wake_stream":%q`, d.name("wakes")))
	first := d.send(201, "PUT", "jobs/1", asText, "first")
	second := d.send(204, "POST", "jobs/1", asText, "second")
	d.awaitWake("wakes", "-1")
	ack := d.claim(path, "jobs/1")
	ack(first, false)
	d.repeat(409, path+"/claim", asJSON, `{"worker":"other"}`)
	d.later(func() {
		ack(second, true)
		tail := d.request(200, "HEAD", d.path("wakes"), "", "").Next()
		third := d.send(204, "POST", "jobs/1", asText, "third")
		d.awaitWake("wakes", tail)
		d.claim(path, "jobs/1")(third, false)
	})
}

// awaitWake waits for an event after an offset of a wake stream, and returns the tail.
func (d *dataset) awaitWake(stream, offset string) (tail string) {
	d.t.Helper()
	harness.Eventually(d.t, settleTimeout, "an event in "+d.name(stream), func() error {
		got := question{method: "GET", path: d.path(stream), offset: offset}.ask(d.t, d.client)
		if tail = got["Stream-Next-Offset"]; !strings.HasPrefix(got["data"], "[{") {
			return fmt.Errorf("got %.200q", got)
		}
		return nil
	})
	return tail
}

func storeWebhook(d *dataset) {
	var calls atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		fmt.Fprint(w, `{"done":true}`)
	}))
	d.t.Cleanup(receiver.Close)
	path := d.subscribe("orders", fmt.Sprintf(`"type":"webhook","webhook":{"url":%q}`, receiver.URL))
	deliver := func(stream string) {
		before, tail := calls.Load(), d.send(201, "PUT", stream, asText, "order of "+stream)
		harness.Eventually(d.t, settleTimeout, "the webhook acknowledges "+stream, func() error {
			a := d.request(200, "GET", path, "", "")
			if calls.Load() == before || !strings.Contains(string(a.Body), `"acked_offset":"`+tail) {
				return fmt.Errorf("got %d calls and %s", calls.Load()-before, a.Body)
			}
			return nil
		})
	}
	deliver("orders/1")
	d.later(func() { deliver("orders/22") })
}

func storeSubOffsetForks(d *dataset) {
	for _, s := range []struct{ name, as, first, second, want string }{
		{"letters", asText, "a", "bcd", "abc"},
		{"numbers", asJSON, "1", "[22,333,4444]", "[1,22,333]"},
	} {
		offset := d.send(201, "PUT", s.name, s.as, s.first)
		d.send(204, "POST", s.name, s.as, s.second)
		fork := func(name string) {
			d.send(201, "PUT", name, d.forkOf(s.name)+"Stream-Fork-Sub-Offset 2 Stream-Fork-Offset "+offset, "")
			d.await(name, "-1", s.want)
		}
		fork(s.name + "-part")
		d.later(func() { fork(s.name + "-later") })
	}
}

func storeErased(d *dataset) {
	d.send(201, "PUT", "secret", asText, "erased")
	d.send(204, "POST", "secret", asText, "too")
	d.send(201, "PUT", "heir", d.forkOf("secret"), "")
	d.send(204, "POST", "heir", asText, "own")
	d.send(204, "DELETE", "secret", "", "")
	d.send(204, "PATCH", "secret", "Stream-Erase true", "")
	d.await("heir", "-1", "own")
	d.add(question{method: "GET", path: d.path("heir"), offset: "0000000000000000_0000000000000000"})
	d.later(func() {
		d.send(201, "PUT", "heir-fork", d.forkOf("heir"), "")
		d.await("heir-fork", "-1", "own")
	})
}

// storeReplacedSource gives the name of the erased source of storeErased to a new stream. The source still counts for
// the usage of its folder.
func storeReplacedSource(d *dataset) {
	d.send(201, "PUT", "secret", asText+"Stream-Labels life=second", "new")
	d.await("heir", "-1", "own")
	d.later(func() { d.await("secret", "-1", "new") })
}

func storeLease(d *dataset) {
	d.send(201, "PUT", "leased", asJSON+`Stream-Lease 3600 Stream-Will "lost"`, "1")
	d.leased = append(d.leased, d.name("leased"))
}

// resumeLease ends the lease, because no response shows the will before that.
func resumeLease(d *dataset) {
	if d.isRestored {
		d.expect("HEAD", "leased", "Stream-Close-Reason", "lease_expired")
	} else {
		d.send(204, "POST", "leased", "Stream-Lease 1", "")
	}
	d.await("leased", "-1", `[1,"lost"]`)
}

func row(key string, value int) string {
	return fmt.Sprintf(`{"type":"t","key":%q,"value":%d,"headers":{"operation":"upsert"}}`, key, value)
}

func storeCompacted(d *dataset) {
	d.send(201, "PUT", "state", asJSON+"Stream-Compact state", row("a", 1))
	d.send(204, "POST", "state", asJSON, row("b", 1))
	d.send(204, "POST", "state", asJSON, row("a", 2))
	d.await("state", "-1", "["+row("b", 1)+","+row("a", 2)+"]")
}

func resumeCompacted(d *dataset) {
	d.send(204, "POST", "state", asJSON, row("b", 2))
	d.await("state", "-1", "["+row("a", 2)+","+row("b", 2)+"]")
}

// storeNumbers leaves the numbers and the times of messages in a trimmed stream and in its fork. The questions of
// all other kinds have numbers too.
func storeNumbers(d *dataset) {
	second := d.send(201, "PUT", "counted", asJSON, "[0,1,2]")
	third := d.send(204, "POST", "counted", asJSON, "[3,4]")
	tail := d.send(204, "POST", "counted", asJSON, "5")
	d.send(201, "PUT", "counted-fork", d.forkOf("counted")+"Stream-Fork-Offset "+third, "")
	d.send(204, "POST", "counted-fork", asJSON, "[50,60]")
	d.send(204, "PATCH", "counted", d.trimHeader+" "+second, "")
	d.expectPosition("counted", "index:4", second)
	d.expectPosition("counted", "index:5", third)
	d.expect("GET", "counted?offset=index:2", "status", "410")
	d.expectPosition("counted-fork", "tail:3", second)
	d.expect("GET", "counted-fork?before=now&limit=4", "Stream-Index", "3")
	d.expect("GET", "counted-fork?before=now&view=appends", "[2].messages", "2")
	d.add(question{method: "GET", path: "/v1/streams?usage=true&prefix=" + d.prefix + "/"})
	d.later(func() {
		d.send(204, "POST", "counted", asJSON, "[6,7]")
		d.expect("HEAD", "counted", "Stream-Next-Index", "8")
		d.expectPosition("counted", "index:7", tail)
		d.expectPosition("counted", "time:2000-01-01T00:00:00Z", second)
	})
}

func storeCheckpoints(d *dataset) {
	second := d.send(201, "PUT", "marked", asText+"Stream-Checkpoint moved", "a")
	third := d.send(204, "POST", "marked", asText+"Stream-Checkpoint fixed", "b")
	d.send(201, "PUT", "marked-fork", d.forkOf("marked"), "")
	tail := d.send(204, "POST", "marked", asText+"Stream-Checkpoint moved", "c")
	d.expectPosition("marked", "checkpoint:fixed", second)
	d.expectPosition("marked", "checkpoint:moved", third)
	d.expectPosition("marked-fork", "checkpoint:fixed", second)
	d.later(func() {
		d.send(201, "PUT", "marked-later", d.forkOf("marked"), "")
		d.send(204, "POST", "marked", asText+"Stream-Checkpoint moved", "d")
		d.expectPosition("marked", "checkpoint:moved", tail)
		d.expectPosition("marked-later", "checkpoint:moved", third)
	})
}

func storeKeptSegments(d *dataset) { d.storeLargeAppends("kept") }

// storeLargeAppends leaves packed bodies in a segment of the log, between a trimmed one and a small append. A fork
// begins within one of them.
func (d *dataset) storeLargeAppends(stream string) {
	random, plain := noise(packedBytes, 2), strings.Repeat("0123456789", packedBytes/10)
	d.send(201, "PUT", stream, asBinary, "")
	second := d.send(204, "POST", stream, asBinary, noise(packedBytes, 3))
	third := d.send(204, "POST", stream, asBinary, random)
	d.send(204, "POST", stream, asBinary, "small")
	d.send(204, "POST", stream, asBinary, plain)
	d.send(204, "PATCH", stream, d.trimHeader+" "+second, "")
	d.send(201, "PUT", stream+"-part", d.forkOf(stream)+"Stream-Fork-Sub-Offset 100 Stream-Fork-Offset "+second, "")
	d.await(stream, "-1", random+"small"+plain)
	d.later(func() { // The sweep of today's program must spare the remaining body.
		d.send(204, "DELETE", stream+"-part", "", "")
		d.send(204, "PATCH", stream, d.trimHeader+" "+third, "")
		d.send(204, "POST", stream, asBinary, random)
		d.await(stream, "-1", "small"+plain+random)
	})
}

// storeRuled leaves a stream with the values of releases/rules.toml.
func storeRuled(d *dataset) {
	d.send(204, "POST", "ruled/run", asText, "created by an append")
	d.expect("HEAD", "ruled/run", "Stream-Ttl", century)
	d.send(201, "PUT", "ruled/exempt", asText+"Stream-Rules none", "")
}

func resumeRuled(d *dataset) {
	d.send(200, "PUT", "ruled/run", asText, "")
	d.send(201, "PUT", "unruled", d.forkOf("ruled/run"), "")
	d.expect("HEAD", "unruled", "Stream-Ttl", "") // A fork inherits no lifetime from a rule.
	d.send(204, "POST", "ruled/run", "Stream-Closed true", "")
	d.expect("HEAD", "ruled/run", "Stream-Ttl", "7200")
}

const (
	firstPolicy   = "Stream-TTL 86400 "
	changedPolicy = "Stream-TTL " + century + " Stream-TTL-After-Close 7000 Stream-Retention-Bytes 4096 "
)

func storeChangedPolicies(d *dataset) {
	d.send(201, "PUT", "changed", asText+firstPolicy, "data")
	d.send(204, "PATCH", "changed", changedPolicy, "")
}

func resumeChangedPolicies(d *dataset) {
	d.send(200, "PUT", "changed", asText+firstPolicy, "") // No response shows the first values.
	d.send(200, "PUT", "changed", asText+changedPolicy, "")
	d.send(204, "POST", "changed", "Stream-Closed true", "")
	d.expect("HEAD", "changed", "Stream-Ttl", "7000")
}

// storeWakeOptions leaves a subscription that wakes only for a close, with a close that was acknowledged and rewound.
func storeWakeOptions(d *dataset) {
	d.send(201, "PUT", "closes", asJSON, "")
	path := d.subscribe("answers", fmt.Sprintf(`"type":"pull-wake","wake_stream":%q,"wake_on":["close"],"min_interval_ms":1`,
		d.name("closes")))
	d.send(201, "PUT", "answers/open", asText, "unfinished")
	end := d.send(201, "PUT", "answers/done", asText+"Stream-Closed true", "finished")
	seen := d.awaitWake("closes", "-1")
	d.claim(path, "answers/done")(end, true)
	d.request(204, "POST", path+"/rewind", asJSON, fmt.Sprintf(`{"stream":%q,"offset":"-1"}`, d.name("answers/done")))
	seen = d.awaitWake("closes", seen)
	ack := d.claim(path, "answers/done")
	d.later(func() {
		ack(end, true)
		last := d.send(204, "POST", "answers/open", asText, "more")
		d.request(409, "POST", path+"/claim", asJSON, `{"worker":"w"}`)
		d.send(204, "POST", "answers/open", "Stream-Closed true", "")
		d.awaitWake("closes", seen)
		d.claim(path, "answers/open")(last, true)
	})
}

// storeConditional leaves log entries of feature level 7: commands with a condition, and a heartbeat.
func storeConditional(d *dataset) {
	first := d.send(201, "PUT", "guarded", asText+"If-None-Match * Stream-Lease 3600", "a")
	tail := d.send(204, "POST", "guarded", asText+`If-Match "`+first+`"`, "b")
	d.send(204, "POST", "guarded", "Stream-Lease 3600", "")
	d.send(412, "DELETE", "guarded", `If-Match "`+first+`"`, "")
	d.send(201, "PUT", "released", asText, "")
	d.send(204, "DELETE", "released", "If-Match *", "")
	d.leased = append(d.leased, d.name("guarded"))
	d.later(func() {
		d.await("guarded", "-1", "ab")
		d.send(412, "PUT", "guarded", asText+"If-None-Match *", "")
		d.send(204, "DELETE", "guarded", `If-Match "`+tail+`"`, "")
	})
}

// storeLabels leaves labels from a creation, an append, a close and a PATCH, and a fork with labels of its own.
func storeLabels(d *dataset) {
	d.send(201, "PUT", "labelled", asText+"Stream-Labels title=Caf%C3%A9&state=new&draft=1", "a")
	d.send(204, "POST", "labelled", asText+"Stream-Labels state=running", "b")
	d.send(204, "PATCH", "labelled", "Stream-Labels draft=", "")
	d.expect("HEAD", "labelled", "Stream-Labels", "state=running&title=Caf%C3%A9")
	d.send(201, "PUT", "labelled-fork", d.forkOf("labelled")+"Stream-Labels state=forked", "")
	d.send(204, "POST", "labelled-fork", "Stream-Closed true Stream-Labels state=done", "")
	running := question{method: "GET", path: "/v1/streams?label=state%3Drunning&prefix=" + d.prefix + "/"}
	d.awaitFact(running, ".streams[0].labels.title", `"Café"`)
	d.add(running)
	d.later(func() {
		d.send(204, "POST", "labelled", asText+"Stream-Labels state=idle", "c")
		d.expect("HEAD", "labelled", "Stream-Labels", "state=idle&title=Caf%C3%A9")
		d.awaitFact(running, ".streams", "[]")
		d.send(204, "PATCH", "labelled-fork", "Stream-Labels seen=yes", "")
		d.expect("HEAD", "labelled-fork", "Stream-Labels", "seen=yes&state=done")
	})
}

// storeCloseReasons leaves a stream that a request has closed, and one whose lease has expired.
func storeCloseReasons(d *dataset) {
	d.send(201, "PUT", "ended", asText+"Stream-Lease 3600", "a")
	d.send(204, "POST", "ended", "Stream-Closed true", "")
	d.expect("HEAD", "ended", "Stream-Close-Reason", "request")
	d.send(201, "PUT", "abandoned", asJSON+`Stream-Lease 1 Stream-Will "lost" Stream-Labels state=writing`, "1")
	d.await("abandoned", "-1", `[1,"lost"]`)
	d.expect("HEAD", "abandoned", "Stream-Close-Reason", "lease_expired")
	d.later(func() {
		d.send(204, "POST", "abandoned", "Stream-Closed true", "") // A second close changes nothing.
		d.expect("HEAD", "abandoned", "Stream-Close-Reason", "lease_expired")
	})
}

// storeStatedReasons leaves streams whose writers have reported a failure: with a creation, and with the last append.
func storeStatedReasons(d *dataset) {
	const fails = "Stream-Closed true Stream-Close-Reason lease_expired "
	d.send(201, "PUT", "stillborn", asText+fails, "a")
	d.send(201, "PUT", "failed", asJSON+`Stream-Lease 3600 Stream-Will "lost"`, "1")
	d.send(204, "POST", "failed", asJSON+fails+"Stream-Labels outcome=failed", "2")
	for _, stream := range []string{"stillborn", "failed"} {
		d.expect("HEAD", stream, "Stream-Close-Reason", "lease_expired")
		d.later(func() {
			d.send(204, "POST", stream, "Stream-Closed true Stream-Close-Reason request", "") // Only the first close counts.
			d.expect("HEAD", stream, "Stream-Close-Reason", "lease_expired")
		})
	}
}

// storeBlocks leaves a folder with an extended block, one whose block today's program lifts, one whose block was lifted, and
// one whose block ends by itself.
func storeBlocks(d *dataset) {
	block := func(folder string, seconds int) question {
		q := question{method: "DELETE", path: fmt.Sprintf("/v1/streams?prefix=%s/&block=%d", d.name(folder), seconds)}
		d.request(200, q.method, q.path, "", "")
		return q
	}
	unblock := func(folder string) {
		a := d.request(200, "DELETE", "/v1/streams?unblock="+d.name(folder)+"/", "", "")
		if jsonFields(a.Body)[".unblocked"] != "true" {
			d.t.Fatalf("unblock %s at %s: got %s, want a lifted block", d.name(folder), d.node.ID, a)
		}
	}
	d.send(201, "PUT", "blocked/old", asText, "deleted")
	block("blocked", 3600)
	block("blocked", 86400)
	d.add(block("blocked", 1)) // It does not shorten the block, and its response has the end.
	d.expect("PUT", "blocked/inner/late", "reason", `"FOLDER_BLOCKED"`)
	block("mistake", 86400)
	block("lifted", 86400)
	unblock("lifted")
	block("ending", 1)
	d.later(func() {
		d.send(409, "PUT", "mistake/late", asText, "")
		unblock("mistake")
		d.send(201, "PUT", "mistake/late", asText, "new")
		d.send(201, "PUT", "lifted/late", asText, "new")
		d.awaitFact(question{method: "PUT", path: d.path("ending/late")}, "status", "201")
	})
}

// storeCloseCauses leaves a stream with the cause that a copy has stated. The earlier kinds have the other causes.
func storeCloseCauses(d *dataset) {
	d.send(201, "PUT", "copied", asText+"Stream-Closed true Stream-Close-Reason lease_expired Stream-Close-Cause expiry", "a")
	for stream, cause := range map[string]string{"copied": "expiry", "abandoned": "expiry", "failed": "failure"} {
		d.expect("HEAD", stream, "Stream-Close-Cause", cause)
		d.later(func() { d.expect("HEAD", stream, "Stream-Close-Cause", cause) })
	}
}

// storeBlockNames checks that the list of blocks has the name of a folder of storeBlocks, which the nodes store encrypted.
func storeBlockNames(d *dataset) {
	isListed := func() {
		a, err := d.node.Operate("GET", "/v1/streams?blocks=true")
		if want := fmt.Sprintf(`"folder":"%s/"`, d.name("blocked")); err != nil || !strings.Contains(string(a.Body), want) {
			d.t.Fatalf("the blocks at %s: got %s, %v, want %s", d.node.ID, a, err, want)
		}
	}
	isListed()
	d.later(isListed)
}

// storeLargeCreation leaves the packed body of a PUT.
func storeLargeCreation(d *dataset) {
	body := noise(packedBytes, 6)
	tail := d.send(201, "PUT", "uploaded", asBinary+"Stream-Labels file=image", body)
	d.later(func() {
		d.send(204, "POST", "uploaded", asBinary, "end")
		d.await("uploaded", "-1", body+"end")
		d.await("uploaded", tail, "end")
	})
}

// storeWaitingRun leaves the lease stream of a run that needs a server.
func storeWaitingRun(d *dataset) {
	lease := fmt.Sprintf(`{"chat":%q,"answerId":"a"}`, d.name("chat"))
	d.send(201, "PUT", "runs/key.1", asJSON+"Stream-Closed true Stream-Labels take_within=1", lease)
	waiting := question{method: "GET", path: "/v1/streams?closed_or_label=paused&prefix=" + d.name("runs/")}
	d.awaitFact(waiting, ".streams[0].labels.take_within", `"1"`)
	d.add(waiting)
}
