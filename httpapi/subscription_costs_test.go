package httpapi_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const ordersGroup = `{"type":"fetch","pattern":"orders/*","streams":["named"]}`

// newIdleGroup returns a subscription whose streams have been handled, and a count of the keys that its node has read.
func newIdleGroup(t *testing.T, level byte, streams int) (*testGroup, *atomic.Int64) {
	reads := new(atomic.Int64)
	engine, err := storage.Open(storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: func(w storage.Work) { reads.Add(int64(w.KeysRead)) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := engine.Close(); err != nil {
			t.Error(err)
		}
	})
	m, err := fsm.New(engine, fsm.Config{})
	if err != nil {
		t.Fatal(err)
	}
	n := &testNode{tb: t, log: &testMachine{Machine: m, level: level}, now: time.Now}
	for i := range streams {
		n.apply(true, create(stream.Name(fmt.Sprint("orders/", i)), jsonType, "[0]"))
	}
	g := (&testGroup{T: t, n: n}).through(httpapi.Config{})
	do(g.s, "PUT", groupPath, ordersGroup).want(t, 201)
	return g, reads
}

// runSteps proposes the Continue commands of the leader, and returns their number.
func (g *testGroup) runSteps() (steps int) {
	for ; ; steps++ {
		if task, _ := g.subscription().NextTask(); task != subs.TaskContinue {
			return steps
		}
		g.n.apply(true, subs.Wrap(subs.Continue{Number: g.subscription().Number}))
	}
}

func TestARequestAboutOneStreamOrNoneReadsNoOtherCursors(t *testing.T) {
	const readsMax = 40
	g, reads := newIdleGroup(t, stream.FeatureLevel, 5*readsMax)
	for _, scopes := range []string{"subscribe", "admin"} {
		client := g.withKey(scopes, "**")
		for _, r := range [][3]string{
			{"PUT", "?max_streams=0", ordersGroup}, {"GET", "?max_streams=0"}, {"GET", "?view=lag&max_streams=10"}, {"GET", "?prefix=other/"},
			{"POST", "/pause"}, {"POST", "/resume"}, {"POST", "/lease", `{"lease_ttl_ms":30000}`},
			{"POST", "/rewind", cursorAt("orders/7", "-1")}, {"POST", "/skip", cursorAt("orders/7", "now")},
			{"POST", "/streams", `{"streams":["more"]}`}, {"DELETE", "/streams/more"},
			{"POST", "/patterns", `{"patterns":["orders/*"],"from":"now"}`}, {"POST", "/fetch", `{"worker":"w","wait_ms":0}`},
		} {
			reads.Store(0)
			status := do(client.s, r[0], groupPath+r[1], r[2], client.headers...).status
			if status/100 != 2 || reads.Load() > readsMax {
				t.Errorf("%s with %s: got status %d after %d reads, want at most %d", r, scopes, status, reads.Load(), readsMax)
			}
		}
	}
}

func TestNamedStreamsNeedTheirPermissionBeforeAndAfterAnUpgrade(t *testing.T) {
	g, reads := newIdleGroup(t, stream.NameIndexFeatureLevel-1, 3*subs.StreamsPerStep)
	narrow := g.withKey("subscribe", "orders/*")
	narrow.post("pause", "").want(g, 403)
	g.n.log.level = stream.NameIndexFeatureLevel
	g.post("resume", "").want(g, 204)
	narrow.post("pause", "").want(g, 403)
	g.equal(g.runSteps(), 4)

	reads.Store(0)
	narrow.post("pause", "").want(g, 403)
	g.equal(reads.Load(), 1)
	do(g.s, "DELETE", groupPath+"/streams/named", "").want(g, 204)
	narrow.post("pause", "").want(g, 204)
	g.post("streams", `{"streams":["orders/1","secret"]}`).want(g, 204)
	narrow.post("resume", "").want(g, 403)

	number := g.subscription().Number
	do(g.s, "DELETE", groupPath, "").want(g, 204)
	for range 5 {
		g.n.apply(true, subs.Wrap(subs.Continue{Number: number}))
	}
	g.equal(g.n.EachNamed(&subs.Subscription{Number: number, Config: subs.Config{Pattern: "orders/*"}}, func(name stream.Name) bool {
		t.Errorf("the index still has %s", name)
		return true
	}), nil)
}

func TestAKeyForAllStreamsNeedsNoCheckOfEachNamedStream(t *testing.T) {
	g, reads := newIdleGroup(t, stream.FeatureLevel, 0)
	do(g.s, "DELETE", groupPath, "").want(g, 204)
	g.n.apply(true, create("wakes", jsonType, "[0]"))
	do(g.s, "PUT", groupPath, `{"type":"pull-wake","wake_stream":"wakes","streams":["orders/0"]}`).want(g, 201)
	for i := range 100 {
		g.post("streams", fmt.Sprintf(`{"streams":["orders/%d"]}`, i)).want(g, 204)
	}
	g.post("streams", `{"streams":["secret"]}`).want(g, 204)
	g.withKey("subscribe", "orders/**").post("pause", "").want(g, 403)
	reads.Store(0)
	g.withKey("subscribe", "**").post("pause", "").want(g, 204)
	if got := reads.Load(); got > 10 {
		t.Errorf("got %d reads", got)
	}
}

func TestDeadlinesRunWhileTheNameIndexIsFilled(t *testing.T) {
	g, _ := newIdleGroup(t, stream.NameIndexFeatureLevel-1, 3*subs.StreamsPerStep)
	g.write("orders/1", "1")
	g.post("fetch", `{"worker":"w","wait_ms":0}`).want(g, 200)
	g.n.log.level = stream.NameIndexFeatureLevel
	g.post("resume", "").want(g, 204)
	g.equal(g.subscription().Group.Held, 1)
	g.n.now = func() time.Time { return time.Now().Add(time.Hour) }
	g.n.apply(true, subs.Wrap(subs.Continue{Number: g.subscription().Number}))
	g.equal(g.subscription().Group.Held, 0)
	g.equal(g.subscription().Names.IsFilling, true)
	g.runSteps()
	g.equal(g.subscription().Names.IsComplete(), true)
}

func TestAnAsyncRequestLeavesItsStepsToTheLeader(t *testing.T) {
	g, _ := newIdleGroup(t, stream.FeatureLevel, 2*subs.StreamsPerStep)
	for _, r := range [][3]string{
		{"rewind", `{"all":true}`, "rewind"}, {"skip", `{"prefix":"orders/","offset":"now"}`, "skip"},
		{"patterns", `{"patterns":["orders/**"],"from":"now"}`, "link"},
	} {
		g.post(r[0]+"?async=true", r[1]).want(g, 204)
		g.equal(g.status()["progress"], map[string]any{"task": r[2], "streams": 0})
		g.n.apply(true, subs.Wrap(subs.Continue{Number: g.subscription().Number}))
		g.equal(g.status()["progress"], map[string]any{"task": r[2], "streams": subs.StreamsPerStep})
		g.runSteps()
		g.equal(g.status()["progress"], nil)
	}
}

func TestAMoveToATimeSearchesNoIdleStream(t *testing.T) {
	const streams, appends = 4, 200
	g, reads := newIdleGroup(t, stream.FeatureLevel, streams)
	for i := range streams * appends {
		g.write(stream.Name(fmt.Sprint("orders/", i%streams)), "1")
	}
	later := "time:" + time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	for _, c := range []struct {
		action, offset string
		readsMax       int64 // for each stream
	}{{"skip", "now", 4}, {"skip", "now", 2}, {"rewind", later, 4}} {
		g.post(c.action+"?async=true", fmt.Sprintf(`{"prefix":"orders/","offset":%q}`, c.offset)).want(g, 204)
		reads.Store(0)
		g.runSteps()
		if got := reads.Load(); got > c.readsMax*streams || g.subscription().Pending != 0 {
			t.Errorf("%+v: got %d reads and %d pending streams", c, got, g.subscription().Pending)
		}
	}
}
