package node_test

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/node"
	"mainstem/node/deliver"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

// commands has each type of command.
var commands = []stream.Command{
	stream.Create{}, stream.Append{}, stream.Delete{}, stream.Touch{}, stream.Expire{}, stream.OpenSession{},
	stream.ChecksumRange{}, stream.SubscriptionCommand{}, stream.Trim{}, stream.Erase{}, stream.RenewLease{},
	stream.ExpireLease{}, stream.Probe{}, stream.Compact{}, stream.TierCommand{}, stream.RepairClock{}, stream.ContinueErase{},
	stream.Branch{}, stream.ContinueNumbering{}, stream.SetPolicy{}, stream.Purge{}, stream.AdvancePurge{},
	stream.ClearUnreadable{}, stream.SetLabels{}, stream.BlockFolder{}, stream.UnblockFolder{},
	stream.AgeProducers{}, stream.DropProducers{},
}

// unmarked matches the fields of text or bytes that need no mark.
var unmarked = regexp.MustCompile(strings.Join([]string{
	`^\w+\.Name$`, `^Create\.Fork\.Source$`, // Names are never erased.
	`\.Lifetime\.text$`,                                      // a time
	`^Create\.Body\.Packed$`,                                 // Only an append is packed.
	`^ChecksumRange\.`, `^TierCommand\.`, `^DropProducers\.`, // The leader fills them.
	`^(Block|Unblock)Folder\.(Folder|Client|Sealed)$`, // digests and an encrypted name; see TestABlockLeavesNoName
	`^SubscriptionCommand\.`,                          // A subscription stays after an erase; see TestEraseRemovesTheErrorsOfHandlers.
}, "|"))

// appendSizes has a size for each way of a body to the disk.
var appendSizes = []int{
	100,
	5 << 10, // counts for busy streams; the command of a fork carries its copy
	stream.PackedBytesMin - 1,
	stream.PackedBytesMin, // stays in a segment of the log
	65 << 10,              // is followed by a state
	300 << 10,             // is deleted by a range tombstone
	4<<20 + 1,             // is larger than a segment
}

// digestMarkBytes is the length of a binary mark. All other marks have 16 letters or digits.
const digestMarkBytes = 12

// marker writes streams with a new random mark in each field.
type marker struct {
	t    *testing.T
	node *node.Node

	mu    sync.Mutex
	marks map[string]string // the place of each mark
}

func (m *marker) mark(place string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	mark := strings.ToLower(rand.Text())
	m.marks[mark[6:22]] = place // Tables store the ends of a text only once if its neighbours have the same.
	return mark
}

// write fills each field of the commands that a client can cause. Users who leave and users who stay send the same
// requests at the same time, so that they share the entries of the log.
func (m *marker) write(size int) {
	var users []user
	for i := range min(4, max(1, 1<<20/size)) {
		users = append(users, user{m, fmt.Sprintf("leaves/%d-%d", size, i), size, true},
			user{m, fmt.Sprintf("stays/%d-%d", size, i), min(size, 300<<10), false})
	}
	for _, request := range []func(u user){
		func(u user) { u.call(201, "PUT", u.name, u.body("PUT"), u.headers("PUT")...) },
		func(u user) { u.append(200, "POST", 1) },
		func(u user) { u.append(409, "rejected POST", 0) },
		func(u user) { u.append(200, "last POST", 2) },
		func(u user) {
			u.call(204, "POST", u.name, u.body("POST with an ID"), "Content-Type", "text/plain", "Stream-Message-Id", u.id("POST"))
		},
		func(u user) { u.call(204, "PATCH", u.name, "", "Stream-Labels", u.label("PATCH")) },
		func(u user) {
			u.call(201, "PUT", u.name+"-fork", "", "Stream-Forked-From", "/v1/stream/"+u.name,
				"Stream-Fork-Offset", stream.Offset{}.String(), "Stream-Fork-Sub-Offset", fmt.Sprint(u.size-1))
		},
		user.writeRow,
	} {
		var running sync.WaitGroup
		for _, u := range users {
			running.Go(func() { request(u) })
		}
		running.Wait()
	}
}

// user writes one stream with bodies of one size.
type user struct {
	*marker
	name   string
	size   int
	leaves bool
}

func (u user) text(field string) string {
	if !u.leaves {
		return rand.Text()
	}
	return u.mark(fmt.Sprintf("%s with %d bytes", field, u.size))
}

// body does not compress, and has a mark at each end.
func (u user) body(of string) string {
	first, last := u.text("body of the "+of), u.text("body of the "+of)
	middle := make([]byte, u.size-len(first)-len(last))
	_, _ = rand.Read(middle)
	return first + string(middle) + last
}

// id returns a message ID. Only its digest is stored, so the digest is a mark too.
func (u user) id(of string) string {
	text := u.text("ID of the " + of)
	if u.leaves {
		id, _ := stream.ParseMessageID(text)
		u.mu.Lock()
		defer u.mu.Unlock()
		u.marks[string(id.Digest[2:2+digestMarkBytes])] = fmt.Sprintf("ID digest of the %s with %d bytes", of, u.size)
	}
	return text
}

func (u user) label(of string) string {
	return u.text("key of the label of the "+of) + "=" + u.text("label of the "+of)
}

func (u user) headers(of string) []string {
	return []string{
		"Content-Type", "text/plain; p=" + u.text("type of the "+of), "Stream-Lease", "600", "Stream-Will", u.text("will of the " + of),
		"Stream-Checkpoint", u.text("checkpoint of the " + of), "Stream-Labels", u.label(of),
	}
}

func (u user) append(want int, of string, seq int) {
	u.call(want, "POST", u.name, u.body(of), append(u.headers(of), "Producer-Id", u.text("producer of the "+of),
		"Producer-Epoch", "0", "Producer-Seq", "0", "Stream-Seq", fmt.Sprint(seq)+u.text("sequence of the "+of))...)
}

// writeRow writes a message that compaction moves to a row.
func (u user) writeRow() {
	name, json := u.name+"-state", []string{"Content-Type", "application/json"}
	u.call(201, "PUT", name, "", append(json, "Stream-Compact", "state")...)
	u.call(204, "POST", name, fmt.Sprintf(`{"type":%q,"key":%q,"value":%q,"headers":{"operation":"insert"}}`,
		u.text("type of the row"), u.text("key of the row"), u.text("row")+strings.Repeat(".", u.size)),
		append(json, "Stream-Message-Id", u.id("row"))...)
	if _, err := u.node.Cluster.Submit(u.t.Context(), stream.Compact{Name: stream.Name(name)}); err != nil {
		u.t.Error(err)
	}
}

// writeLastKey makes the ID of a producer the last key of a table. Pebble lists the bounds of each table in its MANIFEST.
func (m *marker) writeLastKey() {
	m.call(201, "PUT", "leaves/flushed", "")
	for range 4 { // Only the first appends write a note of the tail, whose key follows.
		m.call(200, "POST", "leaves/flushed", "x", "Content-Type", "application/octet-stream",
			"Producer-Id", m.mark("producer at the end of a table"), "Producer-Epoch", "0", "Producer-Seq", "0")
		must(m.t, m.node.Cluster.WaitCurrent(m.t.Context()))
		must(m.t, m.node.Engine.Flush())
	}
}

func (m *marker) call(want int, method, name, body string, headers ...string) {
	if got := call(m.node, method, "/v1/stream/"+name, body, headers...); got.Code != want {
		m.t.Errorf("%s %s: got %d %s, want %d", method, name, got.Code, got.Body, want)
	}
}

func call(n *node.Node, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	n.Streams.ServeHTTP(w, r)
	return w
}

// markedFields returns the fields in which a command of the log has a mark.
func (m *marker) markedFields() map[string]bool {
	fields := map[string]bool{}
	last, err := m.node.Stores.Log.LastIndex()
	for i := uint64(1); i <= last && err == nil; i++ {
		var entry raft.Log
		if err = m.node.Stores.Log.GetLog(i, &entry); err != nil || entry.Type != raft.LogCommand {
			continue
		}
		for _, c := range commandsOf(m.t, entry.Data) {
			eachText(reflect.TypeOf(c).Name(), reflect.ValueOf(c), func(field string, text []byte) {
				fields[field] = fields[field] || len(marksIn(text, m.marks)) > 0
			})
		}
	}
	must(m.t, err)
	return fields
}

func commandsOf(t *testing.T, entry []byte) (list []stream.Command) {
	if envelopes, isBundle := stream.Unbundle(entry); isBundle {
		for len(envelopes) > 0 {
			envelope, rest, err := stream.NextEnvelope(envelopes)
			must(t, err)
			list, envelopes = append(list, commandsOf(t, envelope)...), rest
		}
		return list
	}
	_, rest, err := stream.ParseHeader(entry)
	for len(rest) > 0 && err == nil {
		var c stream.Command
		c, rest, err = stream.NextCommand(rest)
		list = append(list, c)
	}
	must(t, err)
	return list
}

// eachText visits all fields of v that can hold more than a number, also behind nil pointers and in empty lists.
func eachText(path string, v reflect.Value, visit func(field string, text []byte)) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			eachText(path+"."+v.Type().Field(i).Name, v.Field(i), visit)
		}
	case kind == reflect.Pointer && !v.IsNil():
		eachText(path, v.Elem(), visit)
	case kind == reflect.String:
		visit(path, []byte(v.String()))
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		visit(path, v.Bytes())
	case v.Type() == reflect.TypeFor[stream.IDDigest]():
		digest := v.Interface().(stream.IDDigest)
		visit(path, digest[:])
	case kind == reflect.Pointer, kind == reflect.Slice:
		eachText(path, reflect.Zero(v.Type().Elem()), visit)
		for i := 0; kind == reflect.Slice && i < v.Len(); i++ {
			eachText(path, v.Index(i), visit)
		}
	case kind == reflect.Interface, kind == reflect.Map, kind == reflect.Array:
		visit(path, fmt.Append(nil, v))
	}
}

// marksIn returns the places of the marks in content.
func marksIn(content []byte, marks map[string]string) (places []string) {
	for mark, place := range marks {
		if len(mark) == digestMarkBytes && bytes.Contains(content, []byte(mark)) {
			places = append(places, place)
		}
	}
	run := 0
	for i, b := range content {
		if run++; (b < 'a' || b > 'z') && (b < '0' || b > '9') {
			run = 0
		}
		if run >= 16 && marks[string(content[i-15:i+1])] != "" {
			places = append(places, marks[string(content[i-15:i+1])])
		}
	}
	return places
}

// marksOnDisk returns a file for each place whose mark is in dir.
func marksOnDisk(t *testing.T, dir string, marks map[string]string) map[string]string {
	found := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !entry.IsDir() {
			content, err = os.ReadFile(path)
		}
		for _, place := range marksIn(content, marks) {
			found[place] = strings.TrimPrefix(path, dir)
		}
		if errors.Is(err, fs.ErrNotExist) { // The node is running.
			return nil
		}
		return err
	}))
	return found
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// erase erases a folder, and waits until this is complete.
func erase(t *testing.T, n *node.Node, folder string) {
	t.Helper()
	before := n.Engine.Reclaimer().Backlog().Purged
	if got := call(n, "DELETE", "/v1/streams?erase=true&prefix="+folder, ""); got.Code != http.StatusOK {
		t.Fatalf("erase: got %d %s", got.Code, got.Body)
	}
	for end := time.Now().Add(time.Minute); n.Engine.Reclaimer().Backlog().Purged == before; time.Sleep(time.Second) {
		if time.Now().After(end) {
			t.Fatal("the erase does not end")
		}
	}
}

// The appends of several users share the entries of the log, and the segments stay for those who are not erased.
func TestEraseLeavesNoFieldOfAnySize(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, node.Config{Dir: datadir.Dir(dir)}), marks: map[string]string{}}
		time.Sleep(5 * time.Second) // for the feature level
		for _, size := range appendSizes {
			m.write(size)
			if size == appendSizes[len(appendSizes)-2] { // The log still has all entries.
				wantAllFields(t, m.markedFields())
			}
		}
		erase(t, m.node, "nobody/") // The data moves to the tables and the snapshot.
		found := marksOnDisk(t, dir, m.marks)
		if len(found) < 10*len(appendSizes) || found["ID digest of the POST with 100 bytes"] == "" ||
			found["ID digest of the row with 100 bytes"] == "" {
			t.Fatalf("before the erase, the search finds only %v", found)
		}
		erase(t, m.node, "leaves/")
		found = marksOnDisk(t, dir, m.marks)
		for _, place := range slices.Sorted(maps.Keys(found)) {
			t.Errorf("%s has the %s", found[place], place)
		}
	})
}

// Under heavy traffic, medium bodies stay in the segments too, where those of several users share a disk block.
func TestEraseClearsPackedMediumBodies(t *testing.T) {
	cfg := node.Config{Dir: datadir.Dir(t.TempDir())}
	cfg.Cluster.PackAboveRate = 1
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, cfg), marks: map[string]string{}}
		time.Sleep(5 * time.Second) // for the feature level
		m.write(stream.MediumBytesMin)
		m.write(5 << 10)
		old, kept := user{m, "stays/log", 3000, true}, user{m, "stays/log", 3000, false}.body("")
		m.call(201, "PUT", old.name, old.body("trimmed append"), "Content-Type", "text/plain", "Stream-Retention-Bytes", "3000")
		erase(t, m.node, "nobody/")
		file := marksOnDisk(t, string(cfg.Dir), m.marks)["body of the trimmed append with 3000 bytes"]
		if runtime.GOOS == "linux" && !strings.HasSuffix(file, ".seg") {
			t.Fatalf("got the body in %q, want it in a kept segment", file)
		}
		m.call(204, "POST", old.name, kept, "Content-Type", "text/plain")
		time.Sleep(2 * time.Second) // for the retention
		erase(t, m.node, "leaves/")
		if found := marksOnDisk(t, string(cfg.Dir), m.marks); len(found) > 0 {
			t.Errorf("got %v after the erase", found)
		}
		if got := call(m.node, "GET", "/v1/stream/stays/log?offset=-1", ""); got.Body.String() != kept {
			t.Errorf("got %d with %d bytes, want the retained append", got.Code, got.Body.Len())
		}
	})
}

func TestABlockLeavesNoName(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, node.Config{Dir: datadir.Dir(dir)}), marks: map[string]string{}}
		time.Sleep(5 * time.Second) // for the feature level
		folder := m.mark("blocked folder") + "/"
		if got := call(m.node, "DELETE", "/v1/streams?block=3600&prefix="+folder, ""); got.Code != http.StatusOK {
			t.Fatalf("got %d %s", got.Code, got.Body)
		}
		if found := marksOnDisk(t, dir, m.marks); len(found) > 0 {
			t.Errorf("got %v after the block", found)
		}
		m.call(409, "PUT", folder+"late", m.mark("body of a refused stream"))
		erase(t, m.node, "nobody/")
		if found := marksOnDisk(t, dir, m.marks); len(found) > 0 {
			t.Errorf("got %v after a refused creation and an erase", found)
		}
		m.call(409, "PUT", folder+"late", "")
	})
}

func TestEraseRemovesTheErrorsOfHandlers(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, node.Config{Dir: datadir.Dir(dir), Webhooks: &deliver.Config{}}), marks: map[string]string{}}
		time.Sleep(5 * time.Second) // for the feature level
		const group = "__ds/subscriptions/g"
		m.call(201, "PUT", group, `{"type":"fetch","pattern":"leaves/*","streams":["leaves/named"],"lease_ttl_ms":600000}`)
		for _, name := range []string{"leaves/matched", "leaves/named"} {
			m.call(201, "PUT", name, "1", "Content-Type", "application/json")
		}
		var leased struct {
			Streams []struct {
				Stream string
				Lease  uint64
			}
		}
		fail := func(when string) {
			for _, b := range leased.Streams {
				// Compression hides a mark that happens to repeat four bytes of its block, so each error has three.
				place := when + " error of " + b.Stream
				m.call(200, "POST", group+"/fetch", fmt.Sprintf(`{"worker":"w","max_streams":0,"wait_ms":0,`+
					`"acks":[{"stream":%q,"lease":%d,"next_index":0,"error":%q}]}`, b.Stream, b.Lease, m.mark(place)+m.mark(place)+m.mark(place)))
			}
		}
		for _, when := range []string{"first", "second"} { // The second fetch waits until the leader ends the backoff.
			got := call(m.node, "POST", "/v1/stream/"+group+"/fetch", `{"worker":"w","max_streams":2}`)
			if must(t, json.Unmarshal(got.Body.Bytes(), &leased)); len(leased.Streams) == 0 {
				t.Fatalf("the %s fetch got %s", when, got.Body)
			}
			fail(when)
		}
		erase(t, m.node, "nobody/") // The errors move to the tables and the snapshot.
		if found := marksOnDisk(t, dir, m.marks); len(found) < 2 {
			t.Fatalf("before the erase, the search finds only %v", found)
		}
		erase(t, m.node, "leaves/")
		fail("late")
		if found := marksOnDisk(t, dir, m.marks); len(found) > 0 {
			t.Errorf("got %v after the erase", found)
		}
	})
}

func TestEraseLeavesNoKeyInTheListOfTheTables(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, node.Config{Dir: datadir.Dir(dir)}), marks: map[string]string{}}
		time.Sleep(5 * time.Second) // for the feature level
		m.writeLastKey()
		lists, err := filepath.Glob(filepath.Join(dir, "database/*/MANIFEST-*"))
		must(t, err)
		if !slices.ContainsFunc(lists, func(path string) bool { return len(marksOnDisk(t, path, m.marks)) > 0 }) {
			t.Fatalf("before the erase, none of %v has a mark", lists)
		}
		erase(t, m.node, "leaves/")
		if found := marksOnDisk(t, dir, m.marks); len(found) > 0 {
			t.Errorf("got %v after the erase", found)
		}
	})
}

// wantAllFields fails if a command has a field without a mark, or if a type of command is missing in commands.
func wantAllFields(t *testing.T, marked map[string]bool) {
	known := map[string]bool{}
	for _, c := range commands {
		known[reflect.TypeOf(c).Name()] = true
		eachText(reflect.TypeOf(c).Name(), reflect.ValueOf(c), func(field string, _ []byte) {
			if !marked[field] && !unmarked.MatchString(field) {
				t.Errorf("no request has put a mark into %s; add one to marker.write", field)
			}
		})
	}
	sources, err := filepath.Glob("../stream/*.go")
	must(t, err)
	for _, path := range sources {
		source, err := os.ReadFile(path)
		must(t, err)
		for _, match := range regexp.MustCompile(`(?m)^func \((?:\w+ )?\*?([A-Z]\w*)\) kind\(\) commandKind`).FindAllSubmatch(source, -1) {
			if !known[string(match[1])] {
				t.Errorf("add stream.%s to commands", match[1])
			}
		}
	}
}

// unpackOldDirectory returns the data directory of a node of release 0.2.0. It got 48 appends with 20,000 bytes and a label for
// users/leaves/ and users/stays/, completed the erase of the first folder, created the stream "last", and was stopped.
func unpackOldDirectory(t *testing.T) string {
	dir := t.TempDir()
	archive, err := zip.OpenReader("testdata/erased-by-0.2.0.zip")
	must(t, err)
	must(t, errors.Join(os.CopyFS(dir, archive), archive.Close()))
	return dir
}

func TestEraseRemovesTheLabelsThatAnEarlierReleaseHasLeft(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux keeps segments")
	}
	dir, marks := unpackOldDirectory(t), map[string]string{"7d1f0c9a52e6b384": "label"}
	synctest.Test(t, func(t *testing.T) {
		if len(marksOnDisk(t, dir, marks)) == 0 { // The start repeats the last purge, and can remove them.
			t.Fatal("the search finds no label in the old directory")
		}
		n := openWith(t, node.Config{Dir: datadir.Dir(dir)})
		time.Sleep(5 * time.Second) // for the feature level
		erase(t, n, "nobody/")
		if found := marksOnDisk(t, dir, marks); len(found) > 0 {
			t.Errorf("got %v after the erase", found)
		}
		for i := range 4 {
			got := call(n, "GET", fmt.Sprintf("/v1/stream/users/stays/chat%d?offset=-1", i), "").Body
			if crc32.ChecksumIEEE(got.Bytes()) != 447594028 {
				t.Errorf("stream %d has changed: it has %d bytes", i, got.Len())
			}
		}
	})
}
