package monitor

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// composeConfig is the output of `docker compose config`.
type composeConfig struct {
	Services map[string]struct {
		Grace       string `json:"stop_grace_period"`
		ReadOnly    bool   `json:"read_only"`
		HealthCheck struct{ Test []string }
		Ports       []struct{ Published string }
		Volumes     []struct{ Type, Source, Target string }
	}
	Volumes map[string]any
}

// TestComposeFile checks that the compose file defines three nodes, each with its own volume and
// port, and that they share the volume with the join token. The profile metrics adds two services.
func TestComposeFile(t *testing.T) {
	compose := tool(t, "docker-compose")
	file := inRepository(t, "deploy", "compose", "compose.yaml")
	for _, profile := range []string{"", "metrics"} {
		args := []string{"-f", file}
		if profile != "" {
			args = append(args, "--profile", profile)
		}
		if out := run(t, "", compose, append(args, "config", "-q")...); out != "" {
			t.Errorf("profile %q: got warnings: %s", profile, out)
		}
		var c composeConfig
		if err := json.Unmarshal([]byte(run(t, "", compose, append(args, "config", "--format", "json")...)),
			&c); err != nil {
			t.Fatal(err)
		}
		want := []string{"join-token", "node1", "node2", "node3"}
		if profile != "" {
			want = append([]string{"grafana"}, append(want, "prometheus")...)
		}
		var names, ports, disks, joined []string
		for name, s := range c.Services {
			names = append(names, name)
			for _, p := range s.Ports {
				ports = append(ports, p.Published)
			}
			for _, v := range s.Volumes {
				if v.Source == "join" {
					joined = append(joined, name)
					continue
				}
				if v.Type == "volume" {
					disks = append(disks, v.Source)
					continue
				}
				if _, err := os.Stat(v.Source); err != nil {
					t.Errorf("%s mounts a file that does not exist: %v", name, err)
				}
			}
			if !strings.HasPrefix(name, "node") {
				continue
			}
			if grace, err := time.ParseDuration(s.Grace); err != nil || grace < 40*time.Second {
				t.Errorf("%s: got stop_grace_period %q, want at least 40s", name, s.Grace)
			}
			if !s.ReadOnly || !slices.Contains(s.HealthCheck.Test, "health") {
				t.Errorf("%s: got read-only %v, health check %q", name, s.ReadOnly, s.HealthCheck.Test)
			}
		}
		slices.Sort(names)
		if !slices.Equal(names, want) {
			t.Errorf("profile %q: got %q, want %q", profile, names, want)
		}
		slices.Sort(joined)
		if !slices.Equal(joined, want[:4]) && !slices.Equal(joined, want[1:5]) {
			t.Errorf("profile %q: got the join token in %q", profile, joined)
		}
		for what, list := range map[string][]string{"ports": ports, "disks": disks} {
			slices.Sort(list)
			if n := len(slices.Compact(slices.Clone(list))); n != len(list) || n < 3 {
				t.Errorf("profile %q: got %s %q", profile, what, list)
			}
		}
	}
}

func TestComposeConnectsTheNodesToItsS3Server(t *testing.T) {
	out := run(t, "", tool(t, "docker-compose"), "-f", inRepository(t, "deploy", "compose", "compose.yaml"),
		"--env-file", inRepository(t, "deploy", "compose", "tier.env"), "config", "--format", "json")
	var c struct {
		Services map[string]struct{ Environment map[string]string }
	}
	if err := json.Unmarshal([]byte(out), &c); err != nil {
		t.Fatal(err)
	}
	server := c.Services["s3"].Environment
	for _, name := range []string{"node1", "node2", "node3"} {
		node := c.Services[name].Environment
		if !strings.Contains(node["DS_TIER__URL"], "endpoint=s3:7070&") || server["ROOT_SECRET_KEY"] == "" ||
			node["AWS_ACCESS_KEY_ID"] != server["ROOT_ACCESS_KEY"] ||
			node["AWS_SECRET_ACCESS_KEY"] != server["ROOT_SECRET_KEY"] {
			t.Errorf("%s has %v, and the server has %v", name, node, server)
		}
	}
}

// TestImageContainsAllPackages checks that .dockerignore excludes no package of the program.
func TestImageContainsAllPackages(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", "./cmd/mainstem")
	cmd.Dir = harness.Root(t)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("list the packages of the program: %v", err)
	}
	ignored := strings.Split(read(t, ".dockerignore"), "\n")
	module, seen := harness.Module(t), 0
	for _, pkg := range strings.Fields(string(out)) {
		if path, ours := strings.CutPrefix(pkg, module+"/"); ours {
			seen++
			top, _, _ := strings.Cut(path, "/")
			if slices.Contains(ignored, top) || slices.Contains(ignored, path) {
				t.Errorf(".dockerignore excludes package %s", path)
			}
		}
	}
	if seen < 10 {
		t.Fatalf("found only %d packages", seen)
	}
}

// Compose builds services in parallel, and two builds of one tag can fail.
func TestComposeBuildsTheImageOnce(t *testing.T) {
	out := run(t, "", tool(t, "docker-compose"), "-f", inRepository(t, "deploy", "compose", "compose.yaml"),
		"config", "--format", "json")
	var c struct {
		Services map[string]struct {
			Image      string
			Build      *struct{ Context string }
			PullPolicy string         `json:"pull_policy"`
			DependsOn  map[string]any `json:"depends_on"`
		}
	}
	if err := json.Unmarshal([]byte(out), &c); err != nil {
		t.Fatal(err)
	}
	builder := c.Services["join-token"]
	if builder.Build == nil || builder.Build.Context != harness.Root(t) || builder.PullPolicy != "missing" {
		t.Fatalf("join-token does not build the repository: %+v", builder)
	}
	for _, name := range []string{"node1", "node2", "node3"} {
		if s := c.Services[name]; s.Build != nil || s.Image != builder.Image || s.PullPolicy != "never" ||
			s.DependsOn["join-token"] == nil {
			t.Errorf("%s does not use the image of join-token: %+v", name, s)
		}
	}
}

func TestTheDocumentedDownSelectsAllServices(t *testing.T) {
	compose := tool(t, "docker-compose")
	page, err := os.ReadFile(inRepository(t, "docs", "guides", "install.md"))
	if err != nil {
		t.Fatal(err)
	}
	down := regexp.MustCompile(`(?m)^\$ docker compose -f (\S+)(.*) down$`).FindStringSubmatch(string(page))
	if down == nil {
		t.Fatal("the guide has no command that stops the cluster")
	}
	flags := strings.Fields(strings.ReplaceAll(down[2], "'", ""))
	services := run(t, "", compose, append(flags, "-f", inRepository(t, down[1]), "config", "--services")...)
	for _, want := range []string{"node1", "prometheus", "grafana", "s3"} {
		if !slices.Contains(strings.Fields(services), want) {
			t.Errorf("%s leaves %s running", down[0], want)
		}
	}
}
