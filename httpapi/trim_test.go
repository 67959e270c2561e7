package httpapi_test

import (
	"fmt"
	"testing"

	"mainstem/httpapi"
	"mainstem/stream"
)

// createNumbers creates stream s with the messages 0 to 4, of which 1 to 3 share an append.
func createNumbers(t *testing.T, s *httpapi.Server) {
	t.Helper()
	do(s, "PUT", base+"s", "[0]", "Content-Type", "application/json").want(t, 201)
	do(s, "POST", base+"s", "[1,2,3]", "Content-Type", "application/json").want(t, 204)
	do(s, "POST", base+"s", "[4]", "Content-Type", "application/json").want(t, 204)
}

func wantTrim(t *testing.T, s *httpapi.Server, name, to string, status int, remaining string, headers ...string) {
	t.Helper()
	do(s, "PATCH", base+name, "", append(headers, "Stream-Earliest-Offset", to)...).want(t, status)
	if got := do(s, "GET", base+name, "").text(); got != remaining {
		t.Fatalf("after a trim to %s, got %s, want %s", to, got, remaining)
	}
}

func TestTrimByIndexOrKeyKeepsLaterMessages(t *testing.T) {
	for to, remaining := range map[string]string{
		"index:0": "[0,1,2,3,4]", "index:1": "[1,2,3,4]", "index:3": "[1,2,3,4]", "index:4": "[4]", "index:5": "[]",
		"through:s:1:0": "[1,2,3,4]", "through:s:1:2": "[1,2,3,4]", "through:s:1:3": "[4]", "through:s:1:4": "[]",
	} {
		s := newNode(t).serve(httpapi.Config{})
		createNumbers(t, s)
		for _, to := range []string{to, to, "index:0"} { // A retry and a late request succeed.
			wantTrim(t, s, "s", to, 204, remaining)
		}
	}
}

func TestTrimRejectsInvalidPositions(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	createNumbers(t, s)
	for _, to := range []string{
		"index:6", "index:-1", "index:", "index", "index:1.5", "tail:1", "now",
		"through:", "through:1:4", "through:other:1:4", "through:s:4", "through:s:1:1:4", "through:s:1:18446744073709551615",
	} {
		wantTrim(t, s, "s", to, 400, "[0,1,2,3,4]")
	}
	do(s, "PATCH", base+"missing", "", "Stream-Earliest-Offset", "index:0").want(t, 404)
}

func TestLateTrimSparesARecreatedStream(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	createNumbers(t, s)
	do(s, "DELETE", base+"s", "").want(t, 204)
	createNumbers(t, s)
	for _, index := range []string{"3", "9"} {
		wantTrim(t, s, "s", "through:s:1:"+index, 204, "[0,1,2,3,4]")
		wantTrim(t, s, "s", "index:"+index, 412, "[0,1,2,3,4]", "Stream-Incarnation", "1")
	}
	wantTrim(t, s, "s", "through:s:2:3", 204, "[4]")
}

func TestDeleteIfEmptyKeepsLaterMessages(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	deletes := []string{"Stream-Delete-If-Empty", "true"}
	wantDelete := func(name, key string, status int) {
		t.Helper()
		do(s, "PATCH", base+name, "", append(deletes, "Stream-Earliest-Offset", "through:"+key)...).want(t, status)
		do(s, "HEAD", base+name, "").want(t, 404)
	}
	createNumbers(t, s)
	do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"s").want(t, 201)
	wantDelete("f", "f:1:4", 204) // The fork has inherited this message.
	wantTrim(t, s, "s", "through:s:1:2", 204, "[1,2,3,4]", deletes...)
	wantTrim(t, s, "s", "through:s:1:3", 204, "[4]", deletes...)
	wantTrim(t, s, "s", "through:s:1:0", 204, "[4]", deletes...)
	wantTrim(t, s, "s", "through:s:1:4", 400, "[4]", "Stream-Delete-If-Empty", "yes")
	wantTrim(t, s, "s", "through:s:1:4", 400, "[4]", append(deletes, "If-Match", `"-1"`)...)
	wantTrim(t, s, "s", "through:s:1:4", 412, "[4]", append(deletes, "Stream-Incarnation", "7")...)
	do(s, "PATCH", base+"s", "", append(deletes, "Stream-TTL", "60")...).want(t, 400)
	wantTrim(t, s, "s", "through:s:1:4", 204, "[]")
	wantDelete("s", "s:1:4", 204) // The message is gone, but none has followed it.
	wantDelete("s", "s:1:4", 404)

	createNumbers(t, s)
	wantTrim(t, s, "s", "through:s:1:4", 204, "[0,1,2,3,4]", deletes...)
}

func TestDeleteIfEmptySparesTheSuccessorOfALostMessage(t *testing.T) {
	_, s, before, after := restoredNumbers(t, stream.FeatureLevel)
	wantTrim(t, s, "s", "through:s:"+before+":7", 204, "[0,1,2,3,4,5,6,7]", "Stream-Delete-If-Empty", "true")
	wantTrim(t, s, "s", "through:s:"+before+":4", 204, "[5,6,7]", "Stream-Delete-If-Empty", "true")
	do(s, "PATCH", base+"s", "", "Stream-Earliest-Offset", "through:s:"+after+":7", "Stream-Delete-If-Empty", "true").want(t, 204)
	do(s, "HEAD", base+"s", "").want(t, 404)
}

func TestTrimOfAForkAcceptsInheritedKeys(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	createNumbers(t, s)
	do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"s").want(t, 201)
	do(s, "POST", base+"f", "[5]", "Content-Type", "application/json").want(t, 204)
	wantTrim(t, s, "f", "through:f:1:4", 204, "[5]")
	wantTrim(t, s, "f", "through:f:2:5", 204, "[]")
	wantTrim(t, s, "s", "index:0", 204, "[0,1,2,3,4]")
}

func TestTrimAcceptsTheKeyOfAnEscapedName(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		do(g.s, "PUT", base+"%c3%a4:1", "[0]", "Content-Type", "application/json").want(g, 201)
		b := g.fetch("w").parse().Streams[0]
		wantTrim(g.T, g.s.(*httpapi.Server), b.Stream, "through:"+b.KeyPrefix+"0", 204, "[]")
	})
}

func TestTrimOfAForkAfterAnErase(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	createNumbers(t, s)
	do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"s").want(t, 201)
	do(s, "POST", base+"f", "[5]", "Content-Type", "application/json").want(t, 204)
	do(s, "DELETE", base+"s", "").want(t, 204)
	do(s, "PATCH", base+"s", "", "Stream-Erase", "true").want(t, 204)
	for _, to := range []string{"index:2", "through:f:1:2", "through:f:1:4"} {
		wantTrim(t, s, "f", to, 204, "[5]")
	}
	wantTrim(t, s, "f", "through:f:2:5", 204, "[]")
}

// After a restore, other messages have the indexes of the lost ones.
func TestTrimByTheKeyOfALostMessageSparesItsSuccessor(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	createNumbers(t, s)
	n.apply(true, stream.Branch{Skip: 9})
	tail := n.apply(true, appendTo("s", jsonType, "5"))
	wantTrim(t, s, "s", "through:s:1:5", 204, "[0,1,2,3,4,5]")
	wantTrim(t, s, "s", "through:s:1:4", 204, "[5]")
	wantTrim(t, s, "s", fmt.Sprintf("through:s:%d:5", tail.Incarnation), 204, "[]")
}

// restoredNumbers has the messages 0 to 4 from before a restore, and then the appends [5,6] and [7]. It returns the incarnations
// before and after the restore.
func restoredNumbers(t *testing.T, level byte) (n *testNode, s *httpapi.Server, before, after string) {
	t.Helper()
	n = newNode(t)
	n.log.level = level
	s = n.serve(httpapi.Config{})
	createNumbers(t, s)
	before = do(s, "HEAD", base+"s", "").header.Get("Stream-Incarnation")
	n.apply(true, stream.Branch{Skip: 9})
	tail := n.apply(true, appendTo("s", jsonType, "[5,6]"), appendTo("s", jsonType, "7"))
	return n, s, before, fmt.Sprint(tail.Incarnation)
}

func TestAnIndexFromBeforeARestoreSkipsNoNewMessage(t *testing.T) {
	_, s, before, after := restoredNumbers(t, stream.FeatureLevel)
	for index, status := range []int{307, 307, 307, 307, 307, 307, 400, 400, 400} {
		for _, parameter := range []string{"offset", "before"} {
			target := fmt.Sprintf("%ss?%s=index:%d", base, parameter, index)
			do(s, "GET", target, "", "Stream-Incarnation", before).want(t, status)
			do(s, "GET", target, "", "Stream-Incarnation", after).want(t, 307)
		}
	}
}

func TestAnIndexFromBeforeARestoreTrimsNoNewMessage(t *testing.T) {
	_, s, before, after := restoredNumbers(t, stream.FeatureLevel)
	for _, to := range []string{"index:6", "index:7", "index:8"} {
		wantTrim(t, s, "s", to, 400, "[0,1,2,3,4,5,6,7]", "Stream-Incarnation", before)
		wantTrim(t, s, "s", to, 400, "[0,1,2,3,4,5,6,7]")
	}
	wantTrim(t, s, "s", "index:4", 204, "[4,5,6,7]")
	wantTrim(t, s, "s", "index:5", 204, "[5,6,7]", "Stream-Incarnation", before)
	wantTrim(t, s, "s", "index:7", 400, "[5,6,7]")
	wantTrim(t, s, "s", "index:7", 204, "[7]", "Stream-Incarnation", after)
	wantTrim(t, s, "s", "index:8", 400, "[7]", "Stream-Incarnation", before)
	wantTrim(t, s, "s", "index:8", 204, "[]") // The stream has no message from before the restore.
}

func TestEachIncarnationOfAStreamIsAValidCondition(t *testing.T) {
	n, s, first, second := restoredNumbers(t, stream.FeatureLevel)
	do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"s").want(t, 201)
	n.apply(true, stream.Branch{Skip: 9})
	third := fmt.Sprint(n.apply(true, appendTo("s", jsonType, "8")).Incarnation)
	for _, method := range []string{"HEAD", "PUT"} {
		if got := do(s, method, base+"s", "", "Content-Type", "application/json").header.Get("Stream-Incarnation"); got != third {
			t.Errorf("%s: got the incarnation %s, want %s", method, got, third)
		}
	}
	for _, incarnation := range []string{first, second, third} {
		headers := []string{"Content-Type", "application/json", "Stream-Incarnation", incarnation}
		for method, status := range map[string]int{"HEAD": 200, "GET": 200, "PUT": 200} {
			do(s, method, base+"s", "", headers...).want(t, status)
		}
		do(s, "POST", base+"s", "9", headers...).want(t, 204)
		do(s, "POST", base+"f", "9", headers...).want(t, 412)
	}
	do(s, "GET", base+"s?offset=index:9", "", "Stream-Incarnation", second).want(t, 400)
	do(s, "DELETE", base+"s", "", "Stream-Incarnation", second).want(t, 204)
}

func TestAnAliasIsNoConditionBelowItsLevel(t *testing.T) {
	_, s, _, after := restoredNumbers(t, stream.AliasPreconditionFeatureLevel-1)
	for method, body := range map[string]string{"POST": "8", "PUT": "", "DELETE": ""} {
		do(s, method, base+"s", body, "Content-Type", "application/json", "Stream-Incarnation", after).want(t, 412)
	}
}

func TestTrimByIndexLoadsNothingFromTheTier(t *testing.T) {
	n, store := newNode(t), &textTier{data: "0,1,2,"}
	n.apply(true, create("s", jsonType, "[0]"))
	store.archive(n, n.apply(true, appendTo("s", jsonType, "[1,2]")))
	s := n.serve(httpapi.Config{Tier: store})
	do(s, "PATCH", base+"s", "", "Stream-Earliest-Offset", "index:2").want(t, 204)
	if loads := store.loads.Load(); loads != 0 {
		t.Fatalf("got %d loads, want none", loads)
	}
	wantText(t, do(s, "GET", base+"s", ""), "[1,2]")
}

func TestTrimByIndexRejectsACompactedStream(t *testing.T) {
	const row = `[{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}]`
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", base+"s", row, "Content-Type", "application/json", "Stream-Compact", "state").want(t, 201)
	stored := do(s, "GET", base+"s", "").text()
	wantTrim(t, s, "s", "index:1", 400, stored)
	wantTrim(t, s, "s", "through:s:1:0", 400, stored)
}

func TestAKeyReadsOnlyItsOwnMessage(t *testing.T) {
	_, s, before, after := restoredNumbers(t, stream.FeatureLevel)
	wantRead := func(name, key string, status int, want string) {
		t.Helper()
		res := do(s, "GET", base+name+"?offset=key:"+key, "")
		if res.want(t, status); status != 307 {
			return
		}
		if got := do(s, "GET", base+name+res.header.Get("Location"), "").text(); got != want {
			t.Fatalf("%s: got %s, want %s", key, got, want)
		}
	}
	wantRead("s", "s:"+before+":0", 307, "[0,1,2,3,4,5,6,7]")
	wantRead("s", "s:"+before+":4", 307, "[4,5,6,7]")
	wantRead("s", "s:"+after+":5", 307, "[5,6,7]")
	wantRead("s", "s:"+after+":7", 307, "[7]")
	for _, lost := range []string{before + ":5", before + ":8", before + ":99", after + ":4"} {
		wantRead("s", "s:"+lost, 412, "")
	}
	for _, malformed := range []string{"", "1:4", "s:4", "other:1:4", "s:1:x"} {
		wantRead("s", malformed, 400, "")
	}
	do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"s").want(t, 201)
	wantRead("f", "f:"+before+":4", 307, "[4,5,6,7]")
	wantTrim(t, s, "s", "through:s:"+before+":0", 204, "[1,2,3,4,5,6,7]")
	wantRead("s", "s:"+before+":0", 410, "")
	do(s, "DELETE", base+"f", "").want(t, 204)
	do(s, "DELETE", base+"s", "").want(t, 204)
	wantRead("s", "s:"+before+":4", 404, "")
	createNumbers(t, s)
	wantRead("s", "s:"+before+":4", 412, "")
}
