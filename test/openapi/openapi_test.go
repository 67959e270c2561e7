package openapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

func TestDescriptionMatchesTheNode(t *testing.T) {
	n := startNode(t)
	n.compareTypes()
	n.compareHeaders()
	n.compareRoutes()
	n.checkForGenerators()
	n.callWrites()
	n.callReads()
	n.callErrors()
	n.callFolders()
	n.callPullWake()
	n.callFetch()
	n.callWebhook()
	n.callOperators()
	n.callWithoutRights()
	for id, op := range n.operations {
		// The node is the only member of its cluster.
		if !n.succeeded[id] && !slices.Contains([]string{"joinCluster", "removeMember"}, id) {
			t.Errorf("no request to %s has succeeded; add one", id)
		}
		if !n.failed[id] && op.at("responses", "401").value != nil {
			t.Errorf("no request to %s has failed; add one", id)
		}
	}
}

func (n *node) callWrites() {
	const chat = "name=users/1/chat"
	create := []string{chat, "body=[1]", "Stream-TTL=3600", "Stream-TTL-After-Close=3600", "Stream-Retention-Bytes=1000000",
		"Stream-Retention-Age=3600", "Stream-Checkpoint=start", "Stream-Lease=3600", "Stream-Will=0", "Stream-Rules=none",
		"Stream-Labels=title=a"}
	first := n.call("createStream", 201, create...).Header.Get("Stream-Next-Offset")
	n.call("createStream", 200, create...)
	n.call("createStream", 409, chat, "Content-Type=text/plain")
	n.call("createStream", 400, chat, "Stream-TTL=soon")
	n.call("createStream", 414, "name="+strings.Repeat("a", 1025))
	n.call("createStream", 404, "name=fork", "Stream-Forked-From=/v1/stream/missing")
	n.call("createStream", 201, "name=state", "Stream-Compact=state", "Stream-Expires-At=2200-01-01T00:00:00Z")
	n.call("createStream", 201, "name=bytes", "Content-Type=application/octet-stream", "Stream-Closed=true", "body=ab")
	n.call("createStream", 201, "name=text", "Content-Type=text/plain", "body="+strings.Repeat("a", 2000))

	producer := []string{chat, "body=2", "Stream-Timing=true", "Producer-Id=p", "Producer-Epoch=1", "Producer-Seq=0"}
	n.call("appendToStream", 200, producer...)
	ticket := n.call("appendToStream", 204, append(producer, "Stream-Ticket=new")...).Header.Get("Stream-Ticket")
	part := `{"stream":"users/1/chat","ticket":%q,"producer_id":"p","producer_epoch":1,"producer_seq":0,"body":"2"}`
	n.call("appendToStreams", 200, fmt.Sprintf("body=["+part+","+part+"]", ticket, "wrong"))
	n.call("appendToStream", 204, "name=first", "body=1", "Stream-Create=ttl=3600")
	n.call("appendToStreams", 400, "body=[]")
	n.call("appendToStream", 409, append(producer, "Producer-Seq=5")...)
	n.call("appendToStream", 403, append(producer, "Producer-Epoch=0")...)
	n.call("appendToStream", 204, chat, "body=[3,4]", "Stream-Seq=b", "If-Match=*", "Stream-Lease=3600", "Stream-Labels=state=b")
	n.call("appendToStream", 409, chat, "body=5", "Stream-Seq=a")
	n.call("appendToStream", 409, chat, "body=5", "Stream-Expected-Offset=-1")
	n.call("appendToStream", 412, chat, "body=5", `If-Match="-1"`)
	n.call("appendToStream", 409, "name=bytes", "body=5")
	n.call("appendToStream", 400, chat, "body={")
	n.call("appendToStream", 404, "name=missing", "body=5")
	n.call("appendToStream", 413, chat, "body="+strings.Repeat("5", 5000))
	n.call("appendToStream", 415, chat, "body=5", "Content-Encoding=br")

	n.call("createStream", 201, "name=source", "body=[1,2]")
	n.call("createStream", 201, "name=users/1/fork", "Stream-Forked-From=/v1/stream/source", "Stream-Fork-Sub-Offset=1",
		"Stream-Fork-Offset=0000000000000000_0000000000000000")
	n.call("updateStream", 400, "name=source", "Stream-Delete-If-Empty=true")
	n.call("updateStream", 409, "name=source", "Stream-Erase=true")
	n.call("deleteStream", 204, "name=source")
	for _, id := range []string{"readStream", "headStream", "deleteStream"} {
		n.call(id, 410, "name=source")
		n.call(id, 404, "name=missing")
	}
	n.call("updateStream", 204, "name=source", "Stream-Erase=true")
	n.call("updateStream", 204, "name=text", "Stream-TTL=3600", "Stream-Retention-Bytes=none")
	n.call("updateStream", 204, chat, "Stream-Earliest-Offset="+first)
	n.call("updateStream", 204, "name=bytes", "Stream-Labels=title=Caf%C3%A9")
	n.call("updateStream", 400, chat)
	n.call("readStream", 410, chat, "offset=checkpoint:start")
}

func (n *node) callReads() {
	const chat = "name=users/1/chat"
	n.call("getExtensions", 204, chat, "bearer=")
	for _, id := range []string{"readStream", "headStream"} {
		for _, name := range []string{chat, "name=state", "name=bytes", "name=text"} {
			n.call(id, 304, name, "If-None-Match="+n.call(id, 200, name, "Stream-Read-Consistency=local").Header.Get("ETag"))
		}
	}
	n.call("readStream", 200, chat, "offset=now")
	n.call("readStream", 200, chat, "offset=tail:1")
	n.call("readStream", 400, chat, "offset=wrong")
	n.call("readStream", 200, chat, "before=now", "limit=1")
	appends := n.call("readStream", 200, chat, "before=now", "view=appends")
	check(n.t, n.validateJSON(n.operations["readStream"].at("responses", "200", "content", "application/json",
		"x-view-appends"), appends.body))
	n.call("readStream", 200, chat, "offset=-1", "live=long-poll", "cursor=1")
	n.call("readStream", 204, chat, "offset=now", "live=long-poll")
	n.call("readStream", 200, chat, "offset=-1", "live=sse")
	n.call("readStream", 200, "name=bytes", "offset=-1", "live=sse")
	ticket := n.call("readStream", 200, chat, "ticket=new").Header.Get("Stream-Ticket")
	n.call("followStreams", 200, fmt.Sprintf(`body=[{"stream":"users/1/chat","offset":"-1","ticket":%q}]`, ticket))
	ticket = n.call("listStreams", 200, "prefix=users/", "ticket=new").Header.Get("Stream-Ticket")
	n.call("followStreams", 200, fmt.Sprintf(`body=[{"prefix":"users/","ticket":%q}]`, ticket))
	n.call("followStreams", 200, `body=[{"prefix":"users/","ticket":"wrong"}]`)
	n.call("followStreams", 400, "body=[]")
	end := n.call("headStream", 200, "name=bytes").Header.Get("Stream-Next-Offset")
	n.call("readStream", 204, "name=bytes", "offset=-1", "live=sse", "Last-Event-ID="+end)
}

// callErrors combines errors, redirects and 304 with the request headers that add headers to a response.
func (n *node) callErrors() {
	const chat, local, timing = "name=users/1/chat", "Stream-Read-Consistency=local", "Stream-Timing=true"
	for _, id := range []string{"createStream", "appendToStream", "readStream", "headStream", "updateStream", "deleteStream"} {
		arguments := append([]string{chat}, map[string][]string{"appendToStream": {"body=5", timing}, "readStream": {local},
			"headStream": {local}, "updateStream": {"Stream-TTL=3600"}}[id]...)
		n.call(id, 412, append(arguments, `If-Match="-1"`)...)
		n.call(id, 412, append(arguments, "Stream-Incarnation=1")...)
		n.call(id, 409, append(arguments, "Stream-Expected-Offset=-1")...)
		n.call(id, 400, append(arguments, "If-Match=wrong")...)
	}
	n.call("createStream", 412, chat, "If-None-Match=*")
	n.call("appendToStream", 404, "name=missing", "body=5", timing)
	n.call("appendToStream", 400, "name=state", "body=5", timing)
	n.call("readStream", 200, chat, "offset=tail:1", local)
	n.call("readStream", 400, chat, "offset=index:1000", local)
	n.call("readStream", 304, chat, local, "If-None-Match=*", "before="+n.call("headStream", 200, chat).Header.Get("Stream-Next-Offset"))
}

func (n *node) callFolders() {
	next := n.call("listStreams", 200, "prefix=users/", "limit=1", "actions=true").field("next")
	for _, query := range []string{"after=" + next, "delimiter=/", "forked_from=source", "name=users/1/chat", "usage=true",
		"live=sse", "label=title=a", "Stream-Read-Consistency=local"} {
		n.call("listStreams", 200, query)
	}
	n.call("listStreams", 400, "limit=0")
	n.call("listStreams", 404, "name=missing")
	n.call("deleteFolder", 400, "prefix=users")
	n.call("deleteFolder", 200, "prefix=blocked/", "block=60")
	n.call("deleteFolder", 200, "prefix=other/", "block=60")
	n.call("listStreams", 200, "blocks=true", "limit=1")
	n.call("deleteFolder", 200, "unblock=blocked/")
	n.call("deleteFolder", 200, "prefix=users/", "dry_run=true", "limit=1")
	n.call("listStreams", 200, "erase_id="+n.call("deleteFolder", 200, "prefix=users/", "erase=true").field("erase_id"))
}

func (n *node) callPullWake() {
	const id = "id=pool"
	const config = `body={"type":"pull-wake","pattern":"jobs/*","wake_stream":"wakes","lease_ttl_ms":600000,"description":"a"}`
	n.call("createStream", 201, "name=wakes")
	n.call("createSubscription", 201, id, config)
	n.call("createSubscription", 200, id, config)
	n.call("createSubscription", 409, id, strings.Replace(config, "jobs", "other", 1))
	n.call("createSubscription", 400, id, "body={}")
	n.call("getSubscription", 404, "id=missing", "Stream-Read-Consistency=local")
	n.call("claimWake", 409, id, `body={"worker":"w"}`)
	n.call("wakeSubscription", 409, id)
	n.call("addSubscriptionStreams", 204, id, `body={"streams":["a/b"]}`)
	n.call("removeSubscriptionStream", 204, id, "stream=a/b")

	tail := n.call("createStream", 201, "name=jobs/1", "body=1").Header.Get("Stream-Next-Offset")
	harness.Eventually(n.t, time.Minute, "a wake", func() error {
		if !strings.Contains(n.call("listSubscriptions", 200).body, `"can_wake":true`) {
			return errors.New("no wake waits")
		}
		return nil
	})
	n.call("wakeSubscription", 204, id)
	claim := n.call("claimWake", 200, id, `body={"worker":"w"}`)
	n.call("claimWake", 409, id, `body={"worker":"other"}`)
	n.call("getSubscription", 200, id, "Stream-Read-Consistency=local")
	n.call("listStreams", 200, "name=jobs/1")
	ack := []string{id, "bearer=" + claim.field("token"), fmt.Sprintf(
		`body={"wake_id":%q,"generation":%s,"acks":[{"stream":"jobs/1","offset":%q}]}`,
		claim.field("wake_id"), claim.field("generation"), tail)}
	n.call("acknowledgeClaim", 200, ack...)
	n.call("releaseClaim", 204, ack...)
	n.call("acknowledgeClaim", 409, ack...)
	n.call("rewindSubscription", 204, id, `body={"stream":"jobs/1","offset":"-1"}`)
	n.call("rewindSubscription", 409, id, `body={"stream":"text","offset":"-1"}`)
	n.call("skipInSubscription", 200, id, `body={"stream":"jobs/1","offset":"now"}`)
	n.call("skipInSubscription", 409, id, `body={"stream":"jobs/1"}`)
	n.call("rewindSubscription", 204, id, `body={"all":true}`)
	n.call("deleteSubscription", 204, "id=missing")
}

func (n *node) callFetch() {
	const id = "id=group"
	n.call("createSubscription", 201, id, `body={"type":"fetch","pattern":"tasks/*"}`)
	n.call("createStream", 201, "name=tasks/1", "body=[1,2]")
	_, lease, _ := strings.Cut(n.call("fetchMessages", 200, id, `body={"worker":"w","seq":1}`).body, `"lease":`)
	lease, _, _ = strings.Cut(lease, ",")
	n.call("fetchMessages", 200, id,
		`body={"worker":"w","seq":2,"wait_ms":0,"acks":[{"stream":"tasks/1","lease":`+lease+`,"next_index":1,"error":"no"}]}`)
	n.call("fetchMessages", 409, id, `body={"worker":"w","seq":1}`)
	n.call("fetchMessages", 400, id, "body={}")
	n.call("fetchMessages", 404, "id=missing", `body={"worker":"w"}`)
	n.call("getSubscription", 200, id)
	n.call("listSubscriptions", 200)
	n.call("listStreams", 200, "name=tasks/1")
	n.call("skipInSubscription", 200, id, `body={"stream":"tasks/1","offset":"index:2"}`)
	n.call("skipInSubscription", 204, id, `body={"prefix":"tasks/","offset":"now"}`)
	n.call("setSubscriptionPatterns", 204, id, `body={"patterns":["tasks/*"],"exclude":["tasks/2"],"from":"now"}`)
	n.call("pauseSubscription", 204, id)
	n.call("setSubscriptionLease", 204, id, `body={"lease_ttl_ms":60000}`)
	n.call("getSubscription", 200, id, "view=lag")
	n.call("resumeSubscription", 204, id)
}

func (n *node) callWebhook() {
	wakes := make(chan response, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // An incomplete body is invalid.
		select {
		case wakes <- response{&http.Response{Header: r.Header}, string(body)}:
		default:
		}
	}))
	defer receiver.Close()
	n.call("createSubscription", 201, "id=hook", `body={"type":"webhook","streams":["mail"],"wake_on":["append","close"],`+
		`"min_interval_ms":1,"lease_ttl_ms":600000,"webhook":{"url":"`+receiver.URL+`"}}`)
	n.call("createStream", 201, "name=mail", "body=1", "Stream-Closed=true")
	select {
	case wake := <-wakes:
		described := n.at("webhooks", "wake", "post")
		check(n.t, n.validateBody(described.at("requestBody", "content"), wake.Header.Get("Content-Type"), wake.body))
		if name := described.at("parameters").elements()[0].at("name").text(); wake.Header.Get(name) == "" {
			n.t.Errorf("the wake has no %s", name)
		}
		n.call("acknowledgeWebhook", 200, "id=hook", "bearer="+wake.field("callback_token"),
			fmt.Sprintf(`body={"wake_id":%q,"generation":%s,"done":true}`, wake.field("wake_id"), wake.field("generation")))
	case <-time.After(time.Minute):
		n.t.Fatal("no wake has arrived")
	}
	n.call("setWebhook", 204, "id=hook", `body={"url":"`+receiver.URL+`/new"}`)
	n.call("listSubscriptions", 200, "Stream-Read-Consistency=local")
}

func (n *node) callOperators() {
	for _, id := range strings.Fields(`getAccess getConsoleSession getClusterStatus listMembers getOverview getTop runDoctor getConfig
		getLog getChecksum repairTime rotateWebhookKey createBackup getTierStatus verifyTier getTierGarbage`) {
		n.call(id, 200)
	}
	for _, id := range strings.Fields(`getOpenAPI getSigningKeys getConsoleSession checkLive checkStarted checkReady checkHealth
		getMetrics`) {
		n.call(id, 200, "bearer=")
	}
	for _, id := range []string{"getMemberStatus", "getMemberConfig", "getMemberMetrics", "getMemberLog"} {
		n.call(id, 200, "node=n1")
		n.call(id, 503, "node=missing")
	}
	n.call("checkReady", 200, "verbose=true")
	n.call("getProfile", 200, "profile=goroutine", "debug=1")
	n.call("getProfile", 404, "profile=missing")
	n.call("getLog", 400, "lines=0")
	n.call("removeMember", 409, "node=n1")
	n.call("transferLeader", 200, `body={"to":"n1"}`)
	n.call("transferLeader", 409, `body={"to":"missing"}`)
	n.call("joinCluster", 400, `body={"address":"no port"}`)
	n.call("joinCluster", 409, `body={"address":"`+harness.FreeAddr(n.t)+`"}`)
	n.call("createBackup", 409, "base_cluster=other", "base_index=1", "local=true")
	n.call("failBackup", 200, `body={"error":"no space left"}`)
	n.call("failBackup", 400, "body={")
	n.call("completeBackup", 200, `body={"id":"a","index":1,"taken_at":"2020-01-01T00:00:00Z"}`)
	n.call("completeBackup", 400, "body={}")
	n.call("changeTier", 200, `body={"mode":"paused"}`)
	n.call("changeTier", 400, "body={}")
}

// callWithoutRights checks the security of each operation.
func (n *node) callWithoutRights() {
	for id, op := range n.operations {
		var arguments []string
		name := "pool" // Wakes check the type of the subscription before the token.
		if id == "acknowledgeWebhook" {
			name = "hook"
		}
		for _, variable := range variableForm.FindAllString(op.path, -1) {
			arguments = append(arguments, strings.Trim(variable, "{}")+"="+name)
		}
		security := op.at("security")
		if schemes := security.elements(); id != "getConsoleSession" && (security.value == nil || len(schemes) > 0) {
			n.call(id, 401, append(arguments, "bearer=")...)
			if op.takesAdminToken() {
				n.call(id, 403, append(arguments, "bearer="+readerKey)...)
			}
		} else if op.at("responses", "401").value != nil {
			n.t.Errorf("%s needs no credential, but has the status 401", id)
		}
	}
	n.call("deleteStream", 403, "name=text", "bearer="+readerKey)
	n.call("getAccess", 200, "bearer="+readerKey)
	n.call("listStreams", 200, "name=text", "bearer="+readerKey)
}
