package apps

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestAProxySpreadsUsersOverClusters runs the configuration and the scripts of docs/guides/several-clusters.md.
func TestAProxySpreadsUsersOverClusters(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.Need(t, "haproxy")
	var nodes []*harness.Node
	for range 2 {
		nodes = append(nodes, harness.StartCluster(t, 1, "--join-token-file", harness.JoinTokenIn(t, t.TempDir())).Nodes[0])
	}
	addr, dir := harness.FreeAddr(t), t.TempDir()
	page := fileText(t, filepath.Join(harness.Root(t), "docs", "guides", "several-clusters.md"))
	page = regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(page, func(onPage string) string {
		return map[string]string{"44": nodes[0].Addr, "54": nodes[1].Addr, "80": addr}[onPage[len("127.0.0.1:"):][:2]]
	})
	blocks := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(page, -1)
	config, start, move := blocks[0][1], blocks[1][1], blocks[2][1]
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	shell := func(script string) program {
		path := "PATH=" + filepath.Dir(harness.Binary(t)) + ":" + os.Getenv("PATH")
		return startProgram(t, []string{path}, "bash", "-c", "cd '"+dir+"'\n"+script)
	}
	shell(start)
	proxy := harness.NewClient("http://" + addr)
	defer proxy.CloseIdle()
	harness.Eventually(t, stepTimeout, "the proxy refuses a listing of all users", func() error {
		if a, err := proxy.Get("/v1/streams?prefix=users/", nil); err != nil || a.Status != http.StatusBadRequest {
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})

	origin, env := "http://"+addr, "NODES="+nodes[0].URL()+" "+nodes[1].URL()
	outputAfterSuccess(t, startScript(t, origin, "test/apps/clusters.py write", env))
	script := startScript(t, origin, "test/apps/clusters.mjs")
	script.waitOutput(t, "move the user")
	before := clustersOfUsers(t, nodes)
	if len(before) != 6 || before["u1"] != 0 || before["u4"] != 1 {
		t.Fatalf("got %v, want six users, with u1 in cluster 0 and u4 in cluster 1", before)
	}
	outputAfterSuccess(t, shell(move))
	if a, err := proxy.Create("users/u4/moved", nil, ""); err != nil || a.Status != http.StatusCreated {
		t.Fatalf("got %s, %v", a, err)
	}
	outputAfterSuccess(t, script)
	outputAfterSuccess(t, startScript(t, origin, "test/apps/clusters.py read", env))
	before["u1"] = 1
	if got := clustersOfUsers(t, nodes); fmt.Sprint(got) != fmt.Sprint(before) {
		t.Fatalf("got %v, want %v", got, before)
	}
}

// clustersOfUsers returns the index of the node that has the streams of each user. No user may be on both.
func clustersOfUsers(t *testing.T, nodes []*harness.Node) map[string]int {
	t.Helper()
	clusters := map[string]int{}
	for i, n := range nodes {
		var list struct{ Prefixes []string }
		a, err := n.Client().Get("/v1/streams?prefix=users/&delimiter=/", nil)
		if err != nil || json.Unmarshal(a.Body, &list) != nil {
			t.Fatalf("got %s, %v", a, err)
		}
		for _, folder := range list.Prefixes {
			user := strings.Split(folder, "/")[1]
			if _, twice := clusters[user]; twice {
				t.Fatalf("both clusters have %s", folder)
			}
			clusters[user] = i
		}
	}
	return clusters
}
