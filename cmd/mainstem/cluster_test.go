package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// freeAddresses returns addresses of ports that were free a moment ago.
func freeAddresses(t *testing.T, n int) (addrs []string) {
	t.Helper()
	for range n {
		addrs = append(addrs, harness.FreeAddr(t))
	}
	return addrs
}

func statusOf(t *testing.T, addr string) (st cluster.Status) {
	t.Helper()
	code, body := get(t, "http://"+addr+wire.StatusPath)
	if code != http.StatusOK {
		return st
	}
	if err := json.Unmarshal([]byte(body), &st); err != nil {
		t.Fatal(err)
	}
	return st
}

// TestThreeNodesFormACluster runs three nodes in this process, with real ports and files.
func TestThreeNodesFormACluster(t *testing.T) {
	tiers.Require(t, tiers.CI)
	t.Parallel()
	ports := freeAddresses(t, 9)
	clients, peers, gossip := ports[:3], ports[3:6], ports[6:]
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	var nodes []*process
	for i, id := range []string{"a", "b", "c"} {
		nodes = append(nodes, launch(t, "serve", "--node-id", id, "--data-dir", dirs[i], "--addr", clients[i],
			"--peer-addr", peers[i], "--gossip-addr", gossip[i], "--join", strings.Join(gossip, ","), "--bootstrap-expect", "3"))
	}
	awaitReady(t, clients...)
	checkSharedToken(t, clients, dirs)
	eventually(t, "three reachable members", func() bool {
		st := statusOf(t, clients[0])
		return len(st.Members) == 3 && st.FailureTolerance == 1
	})
	url := func(i int) string { return "http://" + clients[i] + "/v1/stream/gid://app/Room/1" }
	mustDo(t, http.MethodPut, url(0), "text/plain", "", http.StatusCreated)
	for i, text := range []string{"x", "y", "z"} {
		mustDo(t, http.MethodPost, url(i), "text/plain", text, http.StatusNoContent)
		if code, body := get(t, url((i+1)%3)); code != http.StatusOK || !strings.HasSuffix(body, text) {
			t.Fatalf("written through node %d, read through the next: got %d %q, want it to end with %q", i, code, body, text)
		}
	}
	token := storedToken(t, dirs[0])
	var sums []string
	eventually(t, "equal databases", func() bool {
		sums = sums[:0]
		for _, addr := range clients {
			code, body := getWith(t, "http://"+addr+wire.ChecksumPath, token)
			if code != http.StatusOK {
				t.Fatalf("checksum: got %d %q", code, body)
			}
			sums = append(sums, body)
		}
		return sums[0] == sums[1] && sums[1] == sums[2]
	})
	stopTheLeader(t, nodes, clients)
}

// stopTheLeader stops the leader and checks that the other nodes continue.
func stopTheLeader(t *testing.T, nodes []*process, clients []string) {
	t.Helper()
	leader := statusOf(t, clients[0]).Leader
	index := strings.Index("abc", leader)
	if leader == "" || index < 0 {
		t.Fatalf("got leader %q", leader)
	}
	nodes[index].signal()
	if code := nodes[index].exit(); code != 0 {
		t.Fatalf("the leader stopped with exit code %d", code)
	}
	next := clients[(index+1)%3]
	mustDo(t, http.MethodPost, "http://"+next+"/v1/stream/gid://app/Room/1", "text/plain", "!", http.StatusNoContent)
	if st := statusOf(t, next); st.Leader == leader || st.Leader == "" {
		t.Fatalf("after the stop: got leader %q", st.Leader)
	}
}

func TestReadsEndWithoutAQuorum(t *testing.T) {
	t.Parallel()
	ports := freeAddresses(t, 6)
	clients, peers, gossip := ports[:2], ports[2:4], ports[4:]
	var nodes []*process
	for i, id := range []string{"a", "b"} {
		nodes = append(nodes, launch(t, "serve", "--node-id", id, "--data-dir", t.TempDir(), "--addr", clients[i],
			"--peer-addr", peers[i], "--gossip-addr", gossip[i], "--join", strings.Join(gossip, ","),
			"--bootstrap-expect", "2"))
	}
	awaitReady(t, clients...)
	must(t, clients[1], "", "", "create", "room", "xyz")
	must(t, clients[1], "", "xyz", "read", "room")
	nodes[0].signal()
	nodes[0].exit()
	eventually(t, "no leader", func() bool { return statusOf(t, clients[1]).Leader == "" })
	for command, want := range map[string]string{
		"stream read room": "xyz", "stream list": "room", "export": "eHl6", "export --stream room": "eHl6",
	} {
		out, errOut, code := runWith(t, []string{"DS_URL=" + strings.Join(clients, ",")}, strings.Fields(command)...)
		if code != 7 || !strings.Contains(out, want) || !strings.Contains(errOut, "the data may be stale") {
			t.Errorf("%s: got code %d, %q, %q", command, code, out, errOut)
		}
	}
}
