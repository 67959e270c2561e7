package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	startTimeout      = 60 * time.Second
	evaluationTimeout = 60 * time.Second
)

// TestPrometheusReadsTheCluster runs Prometheus with a cluster of three nodes. It checks the
// metrics with promtool, compares them with docs/metrics.md, and evaluates all rules and all
// expressions of the dashboard. Then it kills a node and checks that the alerts detect this.
func TestPrometheusReadsTheCluster(t *testing.T) {
	promtool, prometheus := tool(t, "promtool"), tool(t, "prometheus")
	c := startWithTLS(t)
	sendRequests(t, c)
	leaveSubscriptionBehind(t, c.Nodes[0])
	breakConsumers(t, c)
	exists := map[string]bool{}
	var pages []string
	for _, n := range c.Nodes {
		a, err := n.Client().Get("/metrics", nil)
		if err != nil || a.Status != 200 {
			t.Fatalf("metrics of %s: %s, %v", n.ID, a, err)
		}
		run(t, string(a.Body), promtool, "check", "metrics")
		pages = append(pages, string(a.Body))
		for _, name := range metricNames(string(a.Body)) {
			exists[name] = true
		}
	}
	expressions := allExpressions(t)
	for where, expr := range expressions {
		for _, name := range metricPattern.FindAllString(expr, -1) {
			if !exists[name] && !strings.HasPrefix(expr[strings.Index(expr, name)+len(name):], ":") {
				t.Errorf("%s: metric %s does not exist", where, name)
			}
		}
	}
	checkMetricsPage(t, pages)

	p := startPrometheus(t, prometheus, c)
	p.waitForRules(t)
	harness.Eventually(t, evaluationTimeout, "most expressions have a result", func() error {
		empty := map[string]bool{}
		for where, expr := range expressions {
			found, err := p.query(expr)
			if err != nil {
				t.Fatalf("%s: %s: %v", where, expr, err)
			}
			if len(found) == 0 {
				empty[where] = true
			}
		}
		if len(empty) > len(expressions)/3 {
			return fmt.Errorf("%d of %d expressions have no result: %q", len(empty), len(expressions), keys(empty))
		}
		t.Logf("evaluated %d expressions; these have no result: %q", len(expressions), keys(empty))
		return nil
	})
	p.waitForValue(t, expressions["panel Writes accepted A"], "1")
	p.waitForValue(t, expressions["panel Nodes that may fail A"], "1")
	p.waitForValue(t, "min("+expressions["panel Reachable members A"]+")", "3")
	p.waitForValue(t, expressions["panel Reachable members B"], "3")
	checkConsumerAlerts(t, p)
	checkAlertsAfterFailure(t, p, c)
	checkConsumerAlerts(t, p)
	checkOutage(t, p, c, expressions)
}

// checkOutage kills the other nodes. It checks the dashboard, the alert and the link to its runbook.
func checkOutage(t *testing.T, p *prometheusServer, c *harness.Cluster, expressions map[string]string) {
	t.Helper()
	c.Leader().Kill()
	p.waitForValue(t, expressions["panel Writes accepted A"], "0")
	p.waitForValue(t, "group("+expressions["panel Current conditions A"]+")", "1")
	for _, n := range c.Nodes {
		n.End()
	}
	p.waitForValue(t, expressions["panel Writes accepted A"], "-1")
	p.waitForValue(t, `ALERTS{alertname="MainstemAllNodesDown"}`, "1")
	a, err := p.client.Get("/user/runbooks/AllNodesDown.md", nil)
	if err != nil || !strings.HasPrefix(string(a.Body), "# AllNodesDown") {
		t.Errorf("runbook: got %s, error %v", a, err)
	}
}

// waitForValue waits until an expression has exactly one result with this value.
func (p *prometheusServer) waitForValue(t *testing.T, expr, want string) {
	t.Helper()
	harness.Eventually(t, evaluationTimeout, expr+" is "+want, func() error {
		found, err := p.query(expr)
		if err == nil && (len(found) != 1 || found[0].Value[1] != want) {
			err = fmt.Errorf("got %v", found)
		}
		return err
	})
}

// checkAlertsAfterFailure kills a follower and waits until the expressions of the alerts have a
// result. It does not wait for the alerts themselves, because they fire minutes later.
func checkAlertsAfterFailure(t *testing.T, p *prometheusServer, c *harness.Cluster) {
	t.Helper()
	expr := map[string]string{}
	for _, r := range rules(t) {
		expr[r.Alert] = r.Expr
	}
	for _, alert := range []string{"MainstemQuorumAtRisk", "MainstemMemberDown", "MainstemNoLeader"} {
		if found, err := p.query(expr[alert]); err != nil || len(found) > 0 {
			t.Errorf("%s before the failure: got %v, error %v", alert, found, err)
		}
	}
	killed := c.Followers()[0]
	killed.Kill()
	for _, alert := range []string{"MainstemQuorumAtRisk", "MainstemMemberDown"} {
		harness.Eventually(t, evaluationTimeout, alert+" detects the failure", func() error {
			found, err := p.query(expr[alert])
			if err == nil && (len(found) != 1 || alert == "MainstemMemberDown" && found[0].Metric["member"] != killed.ID) {
				err = fmt.Errorf("got %v", found)
			}
			return err
		})
	}
}

// startWithTLS starts three nodes with TLS between them and frequent snapshots, so that all metrics
// exist.
func startWithTLS(t *testing.T) *harness.Cluster {
	t.Helper()
	c := harness.NewCluster(t, 3)
	ca, dir := harness.NewAuthority(t), harness.Dir(t)
	for _, n := range c.Nodes {
		f := harness.CredentialsIn(t, filepath.Join(dir, n.ID))
		cert, key := ca.Issue(nil, n.ID)
		f.Write(t, cert, key, ca.PEM())
		n.Args = []string{"--peer-tls=required", "--peer-tls-cert", f.Cert, "--peer-tls-key", f.Key,
			"--peer-tls-ca", f.CA, "--join-token-file", harness.JoinTokenIn(t, dir),
			"--raft-snapshot-threshold=16", "--raft-snapshot-interval=1s", "--webhooks-allow=127.0.0.0/8"}
	}
	c.Start()
	c.WaitReady()
	return c
}

// leaveSubscriptionBehind creates a subscription without a worker, and waits until a metric names it.
func leaveSubscriptionBehind(t *testing.T, n *harness.Node) {
	t.Helper()
	const config = `{"type":"fetch","pattern":"*","from":"start"}`
	client := n.Client()
	harness.Eventually(t, startTimeout, "a metric names the subscription", func() error {
		if a, err := client.Create("__ds/subscriptions/behind", harness.Headers("Content-Type", "application/json"), config); err != nil || a.Status > 201 {
			return fmt.Errorf("got %s, error %v", a, err)
		}
		if a, err := client.Get("/metrics", nil); err != nil || !strings.Contains(string(a.Body), `lag_seconds{subscription="behind"}`) {
			return fmt.Errorf("no such series, error %v", err)
		}
		return nil
	})
}

// sendRequests sends requests of each kind to each node.
func sendRequests(t *testing.T, c *harness.Cluster) {
	t.Helper()
	text := harness.Headers("Content-Type", "text/plain")
	for _, n := range c.Nodes {
		client, name := n.Client(), "by-"+n.ID
		must := func(a harness.Answer, err error) {
			t.Helper()
			if err != nil || a.Status >= 500 {
				t.Fatalf("%s: got %s, error %v", n.ID, a, err)
			}
		}
		must(client.Create(name, text, "x"))
		tail, err := client.Tail(context.Background(), name, "now")
		if err != nil {
			t.Fatal(err)
		}
		defer tail.Close()
		producer := harness.Headers("Content-Type", "text/plain", "Producer-Id", "p", "Producer-Epoch", "0",
			"Producer-Seq", "0")
		must(client.Append(name, producer, "once"))
		must(client.Append(name, producer, "once"))
		for i := range 20 {
			must(client.Append(name, text, fmt.Sprint(i)))
		}
		must(client.Head(name, nil))
		must(client.Read(name, "-1", nil))
		must(client.Read("none", "-1", nil))
		must(client.Get("/elsewhere", nil))
		if _, err := tail.Next(); err != nil {
			t.Fatal(err)
		}
	}
}

// prometheusServer is a Prometheus that reads the metrics of a cluster every second.
type prometheusServer struct{ client *harness.Client }

func startPrometheus(t *testing.T, program string, c *harness.Cluster) *prometheusServer {
	t.Helper()
	dir, addr := harness.Dir(t), harness.FreeAddr(t)
	var targets []string
	for _, n := range c.Nodes {
		targets = append(targets, n.Addr)
	}
	rules, err := json.Marshal(inRepository(t, "deploy", "prometheus", "mainstem.rules.yml"))
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%s]\nscrape_configs:\n "+
		" - job_name: mainstem\n    static_configs: [{targets: [%s]}]\n",
		rules, strings.Join(targets, ", "))
	path := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	proc, err := harness.StartProcess(filepath.Join(dir, "log"), nil, program, "--config.file", path,
		"--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", addr, "--web.user-assets", inRepository(t, "docs"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		proc.Kill()
		if log, err := os.ReadFile(filepath.Join(dir, "log")); err == nil && t.Failed() {
			harness.PrintOnFailure(t, "prometheus", string(log))
		}
	})
	p := &prometheusServer{harness.NewClient("http://" + addr)}
	harness.Eventually(t, startTimeout, "prometheus reads the metrics of three nodes", func() error {
		up, err := p.query("up == 1")
		if err == nil && len(up) != 3 {
			err = fmt.Errorf("got %d nodes", len(up))
		}
		return err
	})
	return p
}

// series is a series in the result of a query.
type series struct {
	Metric map[string]string
	Value  [2]any
}

func (p *prometheusServer) get(path string, into any) error {
	a, err := p.client.Get(path, nil)
	if err != nil {
		return err
	}
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	if err := json.Unmarshal(a.Body, &answer); err != nil {
		return fmt.Errorf("%w in %.200s", err, a.Body)
	}
	if answer.Status != "success" {
		return errors.New(answer.Error)
	}
	return json.Unmarshal(answer.Data, into)
}

func (p *prometheusServer) query(expr string) ([]series, error) {
	var found struct{ Result []series }
	err := p.get("/api/v1/query?query="+url.QueryEscape(expr), &found)
	return found.Result, err
}

// waitForRules waits until prometheus has evaluated each rule without an error.
func (p *prometheusServer) waitForRules(t *testing.T) {
	t.Helper()
	harness.Eventually(t, evaluationTimeout, "prometheus has evaluated all rules", func() error {
		var all struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
		if err := p.get("/api/v1/rules", &all); err != nil {
			return err
		}
		count := 0
		for _, g := range all.Groups {
			for _, r := range g.Rules {
				count++
				if r.Health != "ok" {
					return fmt.Errorf("%s is %s: %s", r.Name, r.Health, r.LastError)
				}
			}
		}
		if want := len(rules(t)); count != want {
			return fmt.Errorf("got %d rules, want %d", count, want)
		}
		return nil
	})
}

// metricNames returns the names of the metrics in the response of /metrics.
func metricNames(page string) (names []string) {
	for line := range strings.Lines(page) {
		if !strings.HasPrefix(line, "#") {
			names = append(names, line[:strings.IndexAny(line, "{ ")])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
