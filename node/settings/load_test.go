package settings

import (
	"slices"
	"strings"
	"testing"

	"mainstem/internal/phase"
	"mainstem/test/harness"
)

// TestSourcesOverrideEachOther adds the sources one by one, the lowest first.
func TestSourcesOverrideEachOther(t *testing.T) {
	set := func(port string) string { return "[server]\nbind_address = \"127.0.0.1:" + port + "\"\n" }
	files, args, environ := map[string]string{"empty": ""}, []string{}, []string{}
	for _, step := range []struct {
		add          func()
		want, source string
	}{
		{func() {}, "0.0.0.0:4437", "default"},
		{func() { args = append(args, "--profile=dev") }, "127.0.0.1:4437", "profile dev"},
		{func() { files["config/default.toml"] = set("1") }, "127.0.0.1:1", "config/default.toml"},
		{func() { files["config/dev.toml"] = set("2") }, "127.0.0.1:2", "config/dev.toml"},
		{func() { files["config/local.toml"] = set("3") }, "127.0.0.1:3", "config/local.toml"},
		{func() { files["own.toml"] = set("4"); args = append(args, "--config=own.toml") }, "127.0.0.1:4", "own.toml"},
		{func() { environ = append(environ, "DS_SERVER__BIND_ADDRESS=127.0.0.1:5") }, "127.0.0.1:5", "DS_SERVER__BIND_ADDRESS"},
		{func() { args = append(args, "--addr=127.0.0.1:6") }, "127.0.0.1:6", "--addr"},
	} {
		step.add()
		harness.InDirWith(t, files)
		got, err := loadServe(t, args, environ)
		if err != nil {
			t.Fatalf("%s: %v", step.source, err)
		}
		if got.Server.Addr != step.want || got.sources[addrKey] != step.source {
			t.Fatalf("got %s from %s, want %s from %s", got.Server.Addr, got.sources[addrKey], step.want, step.source)
		}
	}
}

func TestAllProblemsAreReportedWithTheirPhase(t *testing.T) {
	_, err := load(t, Serve, []string{"--bootstrap-expect=many", "--peer-addr=:4438"},
		[]string{"DS_CLUSTER__NODEID=x", "DS_LIMITS__MAX_BODY_BYTES=big"})
	var b strings.Builder
	phase.Report(&b, err)
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	wants := []string{
		"[load_config] DS_CLUSTER__NODEID: unknown variable; did you mean DS_CLUSTER__NODE_ID?",
		"[load_config] limits.max_body_bytes (DS_LIMITS__MAX_BODY_BYTES): ",
		"[load_config] cluster.bootstrap_expect (--bootstrap-expect): ",
		"[validate_config] storage.data_dir (--data-dir)",
		"[validate_config] cluster.advertise_host (--advertise-host)",
		"[validate_config] auth: the node has no credential",
	}
	if len(lines) != len(wants) {
		t.Fatalf("got %d lines, want %d:\n%s", len(lines), len(wants), b.String())
	}
	for i, want := range wants {
		if !strings.HasPrefix(lines[i], want) {
			t.Errorf("line %d: got %q, want %q", i, lines[i], want)
		}
	}
}

func TestErrorsForUnknownNamesSuggestASimilarName(t *testing.T) {
	for _, c := range []struct{ flag, variable, want string }{
		{"--data-dirr=x", "", "did you mean --data-dir?"},
		{"--bootstrap_expect=3", "", "did you mean --bootstrap-expect?"},
		{"--port=5000", "", "use --addr HOST:PORT"},
		{"", "DS_SERVER_BIND_ADDRESS=:1", "did you mean DS_SERVER__BIND_ADDRESS?"},
		{"", "DS_STORAGE__DATADIR=x", "did you mean DS_STORAGE__DATA_DIR?"},
		{"", "DS_QQ=1", "DS_QQ: unknown variable; docs/configuration.md"},
	} {
		args := []string{"--data-dir=d"}
		if c.flag != "" {
			args = append(args, c.flag)
		}
		_, err := load(t, Serve, args, []string{c.variable})
		wantError(t, err, "[load_config]", c.want)
	}
}

func TestEditDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{
		{"", "", 0}, {"", "abc", 3}, {"abc", "", 3}, {"abc", "abc", 0}, {"abc", "abd", 1}, {"abc", "ab", 1},
		{"kitten", "sitting", 3}, {"DS_A_B", "DS_A__B", 1},
	} {
		if got := editDistance(c.a, c.b); got != c.want {
			t.Errorf("%q and %q: got %d, want %d", c.a, c.b, got, c.want)
		}
	}
	if got := mostSimilar("--completely-different", []string{"--addr", "--data-dir"}); got != "" {
		t.Errorf("got %q for a name that is not similar", got)
	}
}

func TestOtherVariablesAreIgnored(t *testing.T) {
	environ := []string{
		"PATH=/bin", "DSX=1", "DS_SERVICE_HOST=10.0.0.1", "DS_SERVICE_PORT=4437", "DS_SERVICE_PORT_HTTP=4437",
		"DS_PORT=tcp://10.0.0.1:4437", "DS_PORT_4437_TCP=tcp://10.0.0.1:4437", "DS_PORT_4437_TCP_ADDR=10.0.0.1",
		"DS_STORE_PORT_4437_TCP_PROTO=tcp", "DS_STORE_SERVICE_HOST=10.0.0.1",
	}
	if _, err := loadServe(t, nil, environ); err != nil {
		t.Fatal(err)
	}
}

func TestRepeatedListFlagAddsElements(t *testing.T) {
	got, err := loadServe(t, []string{"--join=localhost:1", "--join", "localhost:2,localhost:3,"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"localhost:1", "localhost:2", "localhost:3"}; !slices.Equal(got.Cluster.Join, want) {
		t.Fatalf("got %q, want %q", got.Cluster.Join, want)
	}
}

func TestAValueThatLooksLikeARejectedKeyHidesNoProblem(t *testing.T) {
	_, err := load(t, Serve, []string{"--data-dir=d", "--raft-batch-gap=soon", "--join=raft.batch_gap:4439"}, nil)
	wantError(t, err, "raft.batch_gap (--raft-batch-gap)", "is not a loopback address")
}
