package apps

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// startBehindTraefik starts one node, and Traefik with the configuration of the examples. Two of the
// three addresses in it have no node.
func startBehindTraefik(t *testing.T) (n *harness.Node, origin string) {
	t.Helper()
	out, err := exec.Command("./traefik.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	traefik := harness.Need(t, strings.TrimSpace(string(out)))
	n, addr, dir := harness.StartCluster(t, 1, keepConnections).Nodes[0], harness.FreeAddr(t), t.TempDir()
	addresses := strings.NewReplacer("127.0.0.1:8082", addr, "127.0.0.1:4437", harness.FreeAddr(t),
		"127.0.0.1:4447", n.Addr, "127.0.0.1:4457", harness.FreeAddr(t), "filename: ", "filename: "+dir+"/")
	for _, file := range []string{"traefik.yml", "traefik-routes.yml"} {
		config := fileText(t, filepath.Join(harness.Root(t), "examples", "load-balancer", file))
		if err := os.WriteFile(filepath.Join(dir, file), []byte(addresses.Replace(config)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	startProgram(t, nil, traefik, "--configFile="+filepath.Join(dir, "traefik.yml"))
	return n, "http://" + addr
}

func TestTraefikPassesNamesAndEventsUnchanged(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n, origin := startBehindTraefik(t)
	client, direct, text := harness.NewClient(origin), n.Client(), harness.Headers("Content-Type", "text/plain")
	// A health check can fail on a loaded machine, so each request through Traefik is repeated.
	for _, name := range []string{"gid://app/Room/1", "gid:/app/Room/1", "a%2Fb", "a/b", "a%25%3F%23%3B%5C", "J%C3%BCrgen"} {
		harness.Eventually(t, stepTimeout, "create "+name, func() error {
			if a, err := client.Create(name, text, name); err != nil || a.Status >= http.StatusMultipleChoices {
				return fmt.Errorf("got %s, %v", a, err)
			}
			return nil
		})
		if a, err := direct.Read(name, "-1", nil); err != nil || string(a.Body) != name {
			t.Fatalf("%s at the node: got %s, %v", name, a, err)
		}
	}
	harness.Eventually(t, stepTimeout, "a live event", func() error {
		res, err := (&http.Client{Timeout: stepTimeout}).Get(origin + harness.StreamPath("gid://app/Room/1") + "?offset=now&live=sse")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if a, err := direct.Append("gid://app/Room/1", text, "live"); err != nil || a.Status != http.StatusNoContent {
			t.Fatalf("append: got %s, %v", a, err)
		}
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "data:") && strings.HasSuffix(lines.Text(), "live") {
				return nil
			}
		}
		return fmt.Errorf("got %s without the event", res.Status)
	})
}
