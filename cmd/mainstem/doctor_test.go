package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/tiers"
)

// doctorReport is the JSON output of mainstem doctor.
type doctorReport struct {
	Level    doctor.Level
	Findings []doctor.Finding
}

func (e doctorReport) find(check, node string) (doctor.Finding, bool) {
	i := slices.IndexFunc(e.Findings, func(f doctor.Finding) bool { return f.Check == check && f.Node == node })
	if i < 0 {
		return doctor.Finding{}, false
	}
	return e.Findings[i], true
}

func runDoctor(t *testing.T, environ []string, wantCode int, args ...string) (e doctorReport) {
	t.Helper()
	out, errs, code := runWith(t, environ, append([]string{"doctor", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &e); err != nil || code != wantCode {
		t.Fatalf("got code %d, want %d; %v\n%s%s", code, wantCode, err, out, errs)
	}
	return e
}

func (e doctorReport) expect(t *testing.T, check, node string, l doctor.Level, words string) {
	t.Helper()
	if f, found := e.find(check, node); !found || f.Level != l || !strings.Contains(f.Message, words) {
		t.Errorf("%s %s: got %+v, want %s with %q; of %+v", check, node, f, l, words, e.Findings)
	}
}

const (
	diagToken  = "operators-token-of-a-test"
	diagSecret = "signing-secret-of-a-test-0123456789"
)

// TestDoctorAndDebugBundleOfThreeNodes uses a cluster in which one node has another bootstrap-expect. It
// examines all nodes first, and then stops one.
func TestDoctorAndDebugBundleOfThreeNodes(t *testing.T) {
	tiers.Require(t, tiers.CI)
	t.Parallel()
	ports := freeAddresses(t, 12)
	clients, peers, gossip, admins := ports[:3], ports[3:6], ports[6:9], ports[9:]
	environ := []string{wire.TokenVariable + "=" + diagToken, "DS_AUTH__SIGNED_URL__SECRET=" + diagSecret}
	joinToken := writeFileIn(t, t.TempDir(), "join-token", strings.Repeat("0123456789", 4))
	var nodes []*process
	for i, id := range []string{"a", "b", "c"} {
		expect := "2"
		if id == "c" { // it joins the cluster of the others
			expect = "1"
		}
		nodes = append(nodes, launchWith(t, environ, "serve", "--node-id", id, "--data-dir", t.TempDir(),
			"--addr", clients[i], "--peer-addr", peers[i], "--admin-addr", admins[i], "--gossip-addr", gossip[i],
			"--join", strings.Join(gossip, ","), "--bootstrap-expect", expect, "--join-token-file", joinToken,
			"--shutdown-timeout", "10s", "--drain-spread", "100ms"))
	}
	awaitReady(t, clients...)
	token := []string{wire.TokenVariable + "=" + diagToken}
	urls := strings.Join(admins, ",")
	eventually(t, "healthy nodes", func() bool {
		out, _, code := runWith(t, token, "doctor", "--json", "--url", urls, "--fail-on", "critical")
		return code == 0 && strings.Contains(out, "1 more of 3 voters can fail") &&
			strings.Contains(out, "the clocks differ by")
	})
	e := runDoctor(t, token, 1, "--url", urls, "--data-dir", t.TempDir())
	e.expect(t, "availability", "", doctor.OK, "all members respond")
	e.expect(t, "bootstrap-expect", "", doctor.Warning, "1 on c; 2 on a, b")
	e.expect(t, "backup", "", doctor.Warning, "no backup")
	e.expect(t, "settings", "", doctor.OK, "settings of all nodes can be read")
	if _, found := e.find("data directory", ""); !found {
		t.Errorf("no finding about the directory in %+v", e.Findings)
	}

	denied := runDoctor(t, []string{wire.TokenVariable + "=wrong"}, 1, "--url", admins[0])
	denied.expect(t, "availability", "http://"+admins[0], doctor.Warning, "401")
	denied.expect(t, "failure tolerance", "", doctor.Unknown, "denied access")
	denied = runDoctor(t, []string{wire.TokenVariable + "=wrong"}, 1, "--url", admins[0], "--fail-on", "critical")
	denied.expect(t, "access control", "", doctor.Unknown, "denied access")

	nodes[2].signal()
	nodes[2].exit()
	eventually(t, "a failure tolerance of 0", func() bool {
		out, _, _ := runWith(t, token, "doctor", "--json", "--url", urls)
		return strings.Contains(out, "0 more of 3 voters can fail")
	})
	e = runDoctor(t, token, 1, "--url", urls, "--fail-on", "critical")
	e.expect(t, "availability", "c", doctor.Critical, "c does not respond")
	e.expect(t, "failure tolerance", "", doctor.Critical, "0 more of 3")
	one := runDoctor(t, token, 1, "--url", admins[0])
	if f, found := one.find("availability", "b"); found { // a passes the requests for b on.
		t.Errorf("got %+v", f)
	}
	one.expect(t, "availability", "c", doctor.Critical, "c does not respond")
	checkBundle(t, token, urls)
}

// manifest is manifest.json in a debug bundle.
type manifest struct {
	Format  int `json:"format"`
	Members []struct {
		NodeID string `json:"node_id"`
		Error  string `json:"error"`
		Files  []struct {
			Name   string `json:"name"`
			Bytes  int    `json:"bytes"`
			SHA256 string `json:"sha256"`
		} `json:"files"`
		Missing []any `json:"missing"`
	} `json:"members"`
}

// checkBundle checks that a bundle has the files of two nodes and the name of the third, and no
// secret.
func checkBundle(t *testing.T, token []string, urls string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	args := []string{"debug", "bundle", "--url", urls, "-o", path, "--profile", "1s"}
	out, notes, code := runWith(t, token, args...)
	if code != 0 || strings.TrimSpace(out) != path || !strings.Contains(notes, "a: profiles/cpu.pb.gz") {
		t.Fatalf("got code %d, %q, %s", code, out, notes)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("got %v, %v", info, err)
	}
	files := unpack(t, path)
	for name, content := range files {
		for _, secret := range []string{diagToken, diagSecret} {
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("%s contains %s", name, secret)
			}
		}
	}
	var m manifest
	if err := json.Unmarshal(files["manifest.json"], &m); err != nil || len(m.Members) != 3 || m.Format != 1 {
		t.Fatalf("got %+v, %v", m, err)
	}
	for _, member := range m.Members {
		if member.NodeID == "c" {
			if member.Error == "" || len(member.Files) != 0 {
				t.Errorf("stopped node: got %+v", member)
			}
			continue
		}
		if member.Error != "" || len(member.Missing) != 0 || len(member.Files) != 11 {
			t.Errorf("got %+v", member)
		}
		for _, f := range member.Files {
			sum := sha256.Sum256(files[f.Name])
			if len(files[f.Name]) != f.Bytes || hex.EncodeToString(sum[:]) != f.SHA256 {
				t.Errorf("%s differs from the manifest", f.Name)
			}
		}
	}
	for name, words := range map[string]string{
		"nodes/a/status.json": `"node_id": "a"`, "nodes/b/config.json": `"cluster.admin_token","value":"(hidden)"`,
		"nodes/a/log.ndjson":             `"msg":"ready"`,
		"nodes/b/metrics.txt":            "mainstem_fsync_seconds_bucket",
		"nodes/a/readyz.txt":             "leader",
		"nodes/b/profiles/goroutine.txt": "goroutine profile", "doctor.json": "0 more of 3",
	} {
		if !bytes.Contains(files[name], []byte(words)) {
			t.Errorf("%s does not contain %q: %.300s", name, words, files[name])
		}
	}
	if _, errs, code := runWith(t, token, args...); code != 1 || !strings.Contains(errs, "exists") {
		t.Errorf("existing file: got code %d, %s", code, errs)
	}
}

func unpack(t *testing.T, path string) map[string][]byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[h.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}

func writeFileIn(t *testing.T, dir, name, content string) string {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	return path
}
