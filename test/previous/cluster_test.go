package previous

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"mainstem/test/harness"
)

var (
	// lastingForm matches the lines of JSON whose values follow from the members and their roles.
	lastingForm = regexp.MustCompile(`\.(node_id|leader|voter|reachable|failure_tolerance|accepts_writes|done|ok) = `)
	// passingForm matches those that depend on the load of the machine.
	passingForm = regexp.MustCompile(`^\.(conditions|summary\.problems)\b`)
)

// clusterOfThree uses followers, and then loses the leader and the majority. The long timeouts keep a busy machine from
// causing an election.
func clusterOfThree(s *session) {
	c := s.serveCluster(3, "--raft-heartbeat-timeout=3s", "--raft-election-timeout=3s", "--raft-leader-lease-timeout=3s",
		"--sse-keep-alive=10m", "--sse-reconnect-interval=20m", "--long-poll-timeout=10m")
	s.lead(c, "n2")
	s.operate("cluster transfer-leader n1 --json")
	s.lead(c, "n1")
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	tail := useFollowers(s, n2, n3)
	s.node = n2
	s.inspect("of three")
	s.operate("cluster transfer-leader n9 --json")
	s.operate("cluster remove n9 --json")

	reader := s.follow("GET chat?live=sse&offset="+tail, "", "").await("control", 1)
	n1.Kill()
	s.lead(c, "n3")
	s.send("append after the loss of the leader", "POST chat", asJSON+"Stream-Closed: true", "5")
	// A node can end a live read during an election. The client then continues at its offset.
	if reader.await("data", 1).hasEnded && !strings.Contains(reader.body, "event: data") {
		reader = s.follow("GET chat?live=sse&offset="+tail, "", "").await("data", 1)
	}
	s.note("data across the loss of the leader", regexp.MustCompile(`event: data\n(data:.*\n)+`).FindAllString(reader.body, -1))
	s.get("read after the loss of the leader", "chat?offset=-1")
	s.probes("of two")
	s.operate("cluster remove n3 --json")

	n3.Kill()
	withoutMajority(s)
}

// lead makes a node the leader, and waits until all running nodes are ready.
func (s *session) lead(c *harness.Cluster, id string) {
	harness.Eventually(s.t, time.Minute, id+" leads", func() error {
		if leader := c.Leader().ID; leader != id {
			s.execute("", "cluster", "transfer-leader", id)
			return fmt.Errorf("%s leads", leader)
		}
		return nil
	})
	for _, n := range c.Nodes {
		if n.Running() {
			n.WaitReady()
		}
	}
}

// useFollowers writes at one follower and reads at the other. It returns the tail of the stream chat.
func useFollowers(s *session, writer, reader *harness.Node) (tail string) {
	const producer = asJSON + "Producer-Id: p | Producer-Epoch: 0 | Producer-Seq: 0"
	s.node = writer
	first := s.send("forwarded creation", "PUT chat", asJSON, "1").Next()
	s.prepare("PUT open", asJSON, "1")
	s.prepare("PUT deleted", asJSON, "1")
	s.node = reader
	s.get("read at a follower", "chat?offset=-1")
	events := s.follow("GET chat?offset=-1&live=sse", "", "").await("control", 1)
	poll := s.start(s.newRequest("GET chat?live=long-poll&offset="+first, "", nil))

	s.node = writer
	s.send("forwarded append", "POST chat", producer, "2")
	s.note("long-poll at a follower", (<-poll).lines())
	events.await("control", 2)
	tail = s.send("forwarded append of two", "POST chat", asJSON+"Stream-Labels: title=Trip", "[3,4]").Next()
	s.note("events at a follower", withoutKeepAlives(events.await("control", 3).lines()))
	s.send("forwarded false condition", "POST chat", asJSON+`If-Match: "`+first+`"`, "9")
	s.send("forwarded append to a missing stream", "POST missing", asJSON, "1")
	s.send("forwarded deletion", "DELETE deleted", "", "")

	s.node = reader
	s.send("duplicate at another follower", "POST chat", producer, "2")
	s.send("head at a follower", "HEAD chat", "", "")
	s.get("page at a follower", "chat?before=now&limit=2")
	s.get("deleted stream at a follower", "deleted?offset=-1")
	s.get("list at a follower", "/v1/streams?prefix=chat")
	return tail
}

// withoutMajority sends all requests at once, because each waits for a leader.
func withoutMajority(s *session) {
	harness.Eventually(s.t, time.Minute, "no leader", func() error {
		if status, err := s.node.Status(); err != nil || status.Leader != "" || s.node.Ready() == nil {
			return fmt.Errorf("got the leader %q and %v", status.Leader, err)
		}
		return nil
	})
	start := func(request, headers, body string) <-chan response {
		return s.start(s.newRequest(request, headers, strings.NewReader(body)))
	}
	for step, result := range map[string]<-chan response{
		"append": start("POST open", asJSON, "2"), "creation": start("PUT new", asJSON, ""),
		"read": start("GET open?offset=-1", "", ""), "read from now": start("GET open?offset=now", "", ""),
		"local read": start("GET open?offset=now", "Stream-Read-Consistency: local", ""),
		"long-poll":  start("GET open?offset=-1&live=long-poll", "", ""), "head": start("HEAD open", "", ""),
		"page": start("GET open?before=now", "", ""), "list": start("GET /v1/streams", "", ""),
	} {
		s.note(step+" without a majority", (<-result).lines())
	}
	s.probes("without a majority")
}

// probes notes what load balancers and health checks see.
func (s *session) probes(state string) {
	var lines []string
	for _, probe := range []string{"/livez", "/startupz", "/readyz", "/healthz"} {
		lines = append(lines, fmt.Sprint(probe, " has status ", s.fetch("GET "+probe, "", "").Status))
	}
	for _, command := range []string{"health", "health --ready", "cluster status"} {
		_, code := s.execute("", strings.Fields(command)...)
		lines = append(lines, fmt.Sprint(command, " has exit code ", code))
	}
	s.note("probes "+state, lines)
}

// inspect notes what operators see of a cluster in which all members are up.
func (s *session) inspect(state string) {
	s.probes(state)
	a, _ := s.node.Operate(http.MethodGet, "/v1/cluster/status")
	s.note("status "+state, append([]string{fmt.Sprint("status ", a.Status)}, shapeOf(bodyLines(a.Body))...))
	s.operate("cluster status --json")
	s.operate("health --ready --json")
}

// operate is run for a command whose output has values that depend on the time.
func (s *session) operate(command string) {
	output, code := s.execute("", strings.Fields(command)...)
	s.note(command, append([]string{fmt.Sprint("exit code ", code)}, shapeOf(bodyLines(output))...))
}

// shapeOf replaces the values in lines of JSON with their types, except for those of lastingForm.
func shapeOf(lines []string) (shape []string) {
	for _, line := range lines {
		path, value, isField := strings.Cut(line, " = ")
		switch {
		case passingForm.MatchString(line):
			continue
		case !isField || lastingForm.MatchString(line):
			shape = append(shape, line)
			continue
		case value[0] == '"':
			value = "a string"
		case value == "true" || value == "false":
			value = "a boolean"
		case strings.ContainsAny(value[:1], "-0123456789"):
			value = "a number"
		}
		if line = path + " = " + value; !slices.Contains(shape, line) {
			shape = append(shape, line)
		}
	}
	return shape
}
