package previous

import (
	"bufio"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
)

// The scenarios wait for each event before they cause the next one, so that a busy machine joins no events. The pauses
// only let the timers of the node run.
const (
	thinking = 1500 * time.Millisecond // before the first token of a model
	typing   = 70 * time.Millisecond   // between two tokens
)

// partForm matches the event that selects the part of a shared read.
var partForm = regexp.MustCompile(`(?m)^event: part\ndata:.*\n\n`)

// events is an open response with server-sent events.
type events struct {
	response *http.Response
	reader   *bufio.Reader
	body     string
	hasEnded bool
}

func (s *session) follow(request, headers, body string) *events {
	s.t.Helper()
	r, err := s.open(request, headers, body)
	if err != nil {
		s.t.Fatalf("%s: %s: %v", s.program, request, err)
	}
	s.t.Cleanup(func() { r.Body.Close() })
	return &events{response: r, reader: bufio.NewReader(r.Body)}
}

// until reads lines until the body satisfies a condition, or has ended.
func (e *events) until(condition func(body string) bool) *events {
	for !e.hasEnded && !condition(e.body) {
		line, err := e.reader.ReadString('\n')
		e.body, e.hasEnded = e.body+line, err != nil
	}
	return e
}

// await reads until a number of events with this name have arrived in all.
func (e *events) await(name string, count int) *events {
	return e.until(func(body string) bool {
		return strings.Count(body[:strings.LastIndex(body, "\n\n")+1], "event: "+name+"\n") >= count
	})
}

// awaitComment reads until the next comment.
func (e *events) awaitComment() {
	before := strings.Count(e.body, "\n:")
	e.until(func(body string) bool { return strings.Count(body, "\n:") > before })
}

func (e *events) toEnd() *events { return e.until(func(string) bool { return false }) }

// lines describes all that has been read, and ends the connection.
func (e *events) lines() []string {
	e.response.Body.Close()
	head := headLines(headOf(e.response, nil))
	if e.response.Header.Get("Content-Type") != "text/event-stream" {
		return append(head, bodyLines([]byte(e.body))...)
	}
	return append(head, eventLines(e.body)...)
}

// pausedReads follows answers whose pauses are shorter than all intervals of the node.
func pausedReads(s *session) {
	s.serve("--sse-keep-alive=10m", "--sse-reconnect-interval=20m", "--long-poll-timeout=10m")
	tokens := map[string][]string{
		asJSON:   {`"one"`, `[{"a":"ä"},2]`, "{\n\"b\": 3}"},
		asText:   {"one", " two\n", "three\r\n\nfour"},
		asBinary: {"\x00\xff", "\n\n", "three"},
	}
	answers := []struct{ name, as string }{{"json", asJSON}, {"text", asText}, {"binary", asBinary}}
	var readers []*events
	for _, a := range answers {
		s.prepare("PUT answers/"+a.name, a.as, "")
		readers = append(readers, s.follow("GET answers/"+a.name+"?offset=-1&live=sse", "", "").await("control", 1))
	}
	poll := make(chan response, 1)
	go func() { poll <- s.fetch("GET answers/json?offset=-1&live=long-poll", "", "") }()
	time.Sleep(thinking)
	for i, a := range answers {
		for n, token := range tokens[a.as] {
			s.prepare("POST answers/"+a.name, a.as, token)
			readers[i].await("control", n+2)
			if i == 0 && n == 0 {
				s.note("long-poll that waits", (<-poll).lines())
			}
			time.Sleep(typing)
		}
		tail := s.prepare("POST answers/"+a.name, "Stream-Closed: true", "").Next()
		s.note("paused "+a.name+" events", readers[i].toEnd().lines())
		s.note("stored "+a.name+" events", s.follow("GET answers/"+a.name+"?offset=-1&live=sse", "", "").toEnd().lines())
		if i == 0 {
			s.get("long-poll at the end", "answers/json?live=long-poll&offset="+tail)
			s.send("EventSource at the end", "GET answers/json?offset=-1&live=sse",
				"Accept: text/event-stream | Cache-Control: no-cache | Last-Event-ID: "+tail, "")
		}
	}
	followFolder(s, "paused", func(*events) { time.Sleep(thinking) })
	followShared(s, "paused", func(*events) { time.Sleep(thinking) })

	s.prepare("PUT deleted", asJSON, "1")
	deleted := s.follow("GET deleted?offset=now&live=sse", "", "").await("control", 1)
	s.prepare("DELETE deleted", "", "")
	s.note("events of a deleted stream", withoutKeepAlives(deleted.toEnd().lines()))
	s.get("events of a missing stream", "deleted?offset=-1&live=sse")
}

// silentReads follows streams that are silent until the node sends keep-alives.
func silentReads(s *session) {
	s.serve("--sse-keep-alive=300ms", "--sse-reconnect-interval=20m")
	silence := func(e *events) {
		time.Sleep(thinking)
		e.awaitComment()
	}
	s.prepare("PUT silent", asJSON, "1")
	reader := s.follow("GET silent?offset=-1&live=sse", "", "").await("control", 1)
	silence(reader)
	s.prepare("POST silent", asJSON+"Stream-Closed: true", "2")
	s.note("silent events", reader.toEnd().lines())
	followFolder(s, "silent", silence)
	followShared(s, "silent", silence)
}

// endingReads waits until the node ends live reads.
func endingReads(s *session) {
	s.serve("--sse-keep-alive=1s", "--sse-reconnect-interval=2s", "--long-poll-timeout=1s")
	tail := s.prepare("PUT idle", asJSON, "1").Next()
	reader := s.follow("GET idle?offset=-1&live=sse", "", "")
	s.get("long-poll that ends", "idle?live=long-poll&offset="+tail)
	s.get("long-poll from now that ends", "idle?live=long-poll&offset=now")
	s.note("events that end", withoutKeepAlives(reader.toEnd().lines()))
}

// readsOfOneUser take more than a quarter of the live readers of a node.
func readsOfOneUser(s *session) {
	s.serveWithAccessControl("--max-live-readers=8")
	s.token = jwt(userClaims)
	s.prepare("PUT users/ann/chat", asJSON, "1")
	follow := func() *events { return s.follow("GET users/ann/chat?offset=-1&live=sse", "", "").await("control", 1) }
	follow()
	follow()
	s.note("third of eight readers", follow().lines())
}

func followFolder(s *session, kind string, pause func(*events)) {
	s.prepare("PUT folder/a", asJSON, "1")
	reader := s.follow("GET /v1/streams?prefix=folder/&live=sse", "", "").await("listing", 1)
	pause(reader)
	s.prepare("PUT folder/b", asJSON+"Stream-Closed: true", "2")
	reader.await("stream", 1)
	s.prepare("DELETE folder/a", "", "")
	s.note(kind+" folder", reader.await("deleted", 1).lines())
}

func followShared(s *session, kind string, pause func(*events)) {
	var parts []string
	for _, name := range []string{"shared/0", "shared/1"} {
		s.prepare("PUT "+name, asJSON, "0")
		r := s.send(kind+" ticket for "+name, "GET "+name+"?offset=-1&ticket=new", "", "")
		parts = append(parts, fmt.Sprintf(`{"stream":%q,"offset":%q,"ticket":%q}`, name, r.Next(), r.Header.Get("Stream-Ticket")))
	}
	reader := s.follow("POST /v1/reads", asJSON, "["+strings.Join(parts, ",")+"]").await("control", 2)
	pause(reader)
	for i := range parts {
		s.prepare(fmt.Sprint("POST shared/", i), asJSON, "1")
		reader.await("control", 3+i)
	}
	s.prepare("POST shared/0", asJSON+"Stream-Closed: true", "2")
	reader.await("end", 1)
	s.prepare("DELETE shared/1", "", "")
	reader.body = sortedByPart(reader.toEnd().body)
	s.note(kind+" shared read", reader.lines())
}

// sortedByPart returns the events of a shared read with those of each part together, because parts have no order.
func sortedByPart(body string) string {
	selections, byPart := partForm.FindAllString(body, -1), map[string]string{}
	between := partForm.Split(body, -1)
	for i, selection := range selections {
		byPart[selection] += between[i+1]
	}
	sorted := between[0]
	for _, selection := range keys(byPart) {
		sorted += selection + byPart[selection]
	}
	return sorted
}

// withoutKeepAlives is for a response in which the speed of the machine decides whether it has a keep-alive.
func withoutKeepAlives(lines []string) (rest []string) {
	for _, line := range lines {
		if !strings.HasPrefix(line, "the ") {
			rest = append(rest, line)
		}
	}
	return rest
}
