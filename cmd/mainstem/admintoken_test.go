package main

import (
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/httpapi/adminapi/wire"
)

// relay forwards TCP connections to a node, as a reverse proxy on the same machine that adds no
// headers does. It returns the address of the relay.
func relay(t *testing.T, to string) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			node, err := net.Dial("tcp", to)
			if err != nil {
				client.Close()
				return
			}
			pump := func(from, to net.Conn) {
				_, _ = io.Copy(to, from) // ends when one side closes
				from.Close()
				to.Close()
			}
			go pump(client, node)
			go pump(node, client)
		}
	}()
	return listener.Addr().String()
}

// guardedRequests are all requests that need the admin token even if the node has no access control.
var guardedRequests = map[string]string{
	wire.MembersPath + "/x": http.MethodDelete,
	wire.JoinPath:           http.MethodPost,
	wire.TransferPath:       http.MethodPost,
	wire.RepairTimePath:     http.MethodPost,
	wire.RotateKeyPath:      http.MethodPost,
	wire.BackupPath:         http.MethodPost,
	wire.TierChangePath:     http.MethodPost,
	wire.BackupFailedPath:   http.MethodPost,
	wire.BackupDonePath:     http.MethodPost,
	wire.ConfigPath:         http.MethodGet,
	wire.LogPath:            http.MethodGet,
	wire.ChecksumPath:       http.MethodGet,
}

func TestAdministrationNeedsTheTokenOnLoopback(t *testing.T) {
	_, base := dev(t)
	node := strings.TrimSuffix(strings.TrimPrefix(base, "http://"), "/v1/stream")
	for via, addr := range map[string]string{"directly": node, "through a local proxy": relay(t, node)} {
		for path, method := range guardedRequests {
			if got := responseStatus(t, method, "http://"+addr+path, ""); got != http.StatusUnauthorized {
				t.Errorf("%s %s %s without a token: got %d, want 401", via, method, path, got)
			}
			if got := responseStatus(t, method, "http://"+addr+path, "wrong"); got != http.StatusUnauthorized {
				t.Errorf("%s %s %s with a wrong token: got %d, want 401", via, method, path, got)
			}
		}
	}
}

// tokenOfDev returns the admin token that mainstem dev prints.
func tokenOfDev(t *testing.T, p *process) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^Admin token.*: (\S+)$`).FindStringSubmatch(p.stdout.String())
	if m == nil {
		t.Fatalf("no admin token in %q", p.stdout.String())
	}
	return m[1]
}

func TestProbesMetricsAndStatusNeedNoToken(t *testing.T) {
	_, base := dev(t)
	node := strings.TrimSuffix(base, "/v1/stream")
	for _, path := range []string{wire.LivePath, wire.StartPath, wire.ReadyPath, wire.HealthPath,
		wire.MetricsPath, wire.StatusPath, wire.MembersPath} {
		if got := responseStatus(t, http.MethodGet, node+path, ""); got != http.StatusOK {
			t.Errorf("%s: got %d, want 200", path, got)
		}
	}
}

func TestCommandsFindTheTokenOfALocalNode(t *testing.T) {
	const refused = "401 Unauthorized"
	t.Chdir(t.TempDir())
	for name, args := range map[string][]string{
		"with a directory": {"--data-dir", t.TempDir()},
		"relative":         {"--data-dir", "data"},
		"without":          nil,
		"in memory":        {"--storage-mode=memory"},
		"with keys":        {"--auth-keys", emptyFile(t)},
	} {
		t.Run(name, func(t *testing.T) {
			p, base := dev(t, args...)
			url := "DS_URL=" + strings.TrimSuffix(base, "/v1/stream")
			for _, words := range [][]string{{"cluster", "status"}, {"cluster", "transfer-leader", "dev"},
				{"subscription", "rotate-key"}, {"backup", "create", filepath.Join(t.TempDir(), "b")}} {
				if _, errs, code := runWith(t, []string{url}, words...); strings.Contains(errs, refused) {
					t.Errorf("mainstem %q: got exit code %d and %s", words, code, errs)
				}
			}
			_, errs, code := runWith(t, []string{url, wire.TokenVariable + "=wrong"}, "subscription", "rotate-key")
			if code != 1 || !strings.Contains(errs, refused) ||
				!strings.Contains(errs, wire.TokenFile) || !strings.Contains(errs, wire.TokenVariable) {
				t.Errorf("with a wrong token: got exit code %d and %q, want the status, the file and the variable", code, errs)
			}
			if strings.Contains(p.stderr.String(), tokenOfDev(t, p)) {
				t.Error("the log contains the admin token")
			}
		})
	}
}

func emptyFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func storedToken(t *testing.T, dir string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, wire.TokenFile))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(content))
}

// checkSharedToken checks that the nodes of a cluster have adopted one token as soon as they are
// ready, and that only their user can read it.
func checkSharedToken(t *testing.T, clients, dirs []string) {
	t.Helper()
	for i, addr := range clients {
		if token := storedToken(t, dirs[(i+1)%len(dirs)]); responseStatus(t, http.MethodGet,
			"http://"+addr+wire.ConfigPath, token) != http.StatusOK {
			t.Errorf("node %d does not accept the token of the next node", i)
		}
		checkPrivate(t, dirs[i])
	}
}

// checkPrivate fails if another user can use anything in a directory.
func checkPrivate(t *testing.T, dir string) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // The node has removed it.
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		files++
		return nil
	})
	if err != nil || files < 8 {
		t.Fatalf("saw %d files, %v", files, err)
	}
}
