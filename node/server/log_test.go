package server

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"mainstem/auth"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/internal/logqueue"
	"mainstem/node/settings"
)

func TestRecentLogHasInfoAtEveryLevel(t *testing.T) {
	var out, recent bytes.Buffer
	log := newLogger(settings.Log{Level: "error", Format: "text"}, &out, &recent)
	log.Debug("one")
	log.Info("two")
	log.Error("three")
	if text := recent.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, `"msg":"two"`) {
		t.Errorf("the recent log has %q", text)
	}
	if text := out.String(); strings.Contains(text, "two") || !strings.Contains(text, "three") {
		t.Errorf("the log has %q", text)
	}
}

// settingsWithSecrets returns settings with a secret in several places.
func settingsWithSecrets(t *testing.T) settings.Loaded {
	t.Helper()
	cmd := &cobra.Command{}
	settings.AddFlags(cmd, settings.Serve)
	if err := cmd.ParseFlags([]string{"--data-dir=d", "--node-id=a"}); err != nil {
		t.Fatal(err)
	}
	loaded, err := settings.Load(settings.Serve, cmd.Flags(), []string{
		`DS_CLUSTER__ADMIN_TOKEN=tok"en-secret-of-a-test`, "DS_AUTH__SIGNED_URL__SECRET=signing-secret-signing-secret-0123",
		"DS_OBSERVABILITY__OTLP_ENDPOINT=http://127.0.0.1:4318",
		"DS_OBSERVABILITY__OTLP_HEADERS=x-key=header-secret",
	})
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func TestDiagnosisContainsNoSecrets(t *testing.T) {
	var recent adminapi.RecentLog
	log := slog.New(slog.NewJSONHandler(&recent, nil))
	log.Info(`refused tok"en-secret-of-a-test`, "header", "header-secret", "signing", "signing-secret-signing-secret-0123")
	var token adminapi.Token
	if err := token.Configure([]string{"token-of-this-test"}); err != nil {
		t.Fatal(err)
	}
	s := &server{cfg: settingsWithSecrets(t), version: "v1", recent: &recent,
		credentials: &credentials{clients: &auth.Authenticator{}}}
	api, err := adminapi.New(adminapi.Config{
		Guard:     adminapi.Guard{Clients: &auth.Authenticator{AdminToken: &token}, Token: &token},
		Diagnosis: s.diagnosis(),
	})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{wire.ConfigPath: `"cluster.admin_token","value":"(hidden)"`,
		wire.LogPath: `"header":"(hidden)"`} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("Authorization", "Bearer token-of-this-test")
		w := httptest.NewRecorder()
		api.ServeHTTP(w, r)
		body := w.Body.String()
		if w.Code != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: got %d %s, want %s", path, w.Code, body, want)
		}
		if strings.Contains(body, "-secret") {
			t.Errorf("%s: a secret is in %s", path, body)
		}
	}
}

// disk is the output of a log that can be full.
type disk struct {
	isFull atomic.Bool
	lines  chan string
}

func (d *disk) Write(line []byte) (int, error) {
	if d.isFull.Load() {
		return 0, syscall.ENOSPC
	}
	d.lines <- string(line)
	return len(line), nil
}

func TestALogOnAFullDiskIsAConditionAndThenAGap(t *testing.T) {
	loaded := settingsWithSecrets(t)
	loaded.Log = settings.Log{Level: "error", Format: "json"}
	synctest.Test(t, func(t *testing.T) {
		out := &disk{lines: make(chan string, 10)}
		s := &server{cfg: loaded, metrics: prometheus.NewRegistry(), conditions: conditions.New(conditions.Config{})}
		s.watchLog(logqueue.New(out))
		conditionstest.Cycle(t, conditions.LogOutput, conditionstest.Checked(s.conditions), func() {
			out.isFull.Store(true)
			newLogger(loaded.Log, s.queue, io.Discard).Error("lost")
		}, func() { out.isFull.Store(false) })
		if line := <-out.lines; !strings.HasSuffix(line, `"msg":"lines of this log were dropped","lines":1}`+"\n") {
			t.Errorf("got %s", line)
		}
	})
}
