package adminapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/storage/backup"
	"mainstem/storage/datadir"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// backupNode is a node with a real database.
type backupNode struct {
	*fakeNode
	*storage.Engine
	dir    datadir.Dir
	damage string
	closed bool
	split  error
	wait   func(context.Context) error
}

func (n *backupNode) WaitCurrent(ctx context.Context) error { return n.wait(ctx) }
func (n *backupNode) CheckSplit() error                     { return n.split }
func (n *backupNode) Damage() string                        { return n.damage }
func (n *backupNode) View() (*storage.View, error) {
	if n.closed {
		return nil, storage.ErrClosed
	}
	return n.Engine.View()
}
func (n *backupNode) Checksum(ctx context.Context) (storage.Sum, error) {
	return n.Engine.Checksum(ctx)
}
func (n *backupNode) LastBackup() (datadir.LastBackup, error) {
	return datadir.LoadLastBackup(vfs.Default, n.dir)
}
func (n *backupNode) SaveLastBackup(b datadir.LastBackup) error {
	return datadir.SaveLastBackup(vfs.Default, n.dir, b)
}

// newBackupNode returns a node with one stream, and its backups.
func newBackupNode(t *testing.T) (*backupNode, *backups) {
	t.Helper()
	dir := datadir.Dir(t.TempDir())
	e, err := storage.Open(storage.Config{Dir: dir.Database()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	batch := e.NewBatch()
	batch.PutStream("a", stream.AppendState(nil, &stream.State{Incarnation: 1, Seq: "state"}))
	if err := e.Commit(batch, storage.Globals{Applied: 7, Term: 2}); err != nil {
		t.Fatal(err)
	}
	n := &backupNode{fakeNode: &fakeNode{}, Engine: e, dir: dir, wait: func(context.Context) error { return nil }}
	return n, n.backups(t)
}

func (n *backupNode) backups(t *testing.T) *backups {
	t.Helper()
	b, err := newBackups(Config{Replica: n, Cluster: n, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func post(h http.HandlerFunc, target, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h(w, httptest.NewRequest(http.MethodPost, target, strings.NewReader(body)))
	return w
}

func TestBackupContainsTheDatabase(t *testing.T) {
	_, b := newBackupNode(t)
	if w := post(b.create, wire.BackupPath, ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "state") {
		t.Fatalf("got %d %q", w.Code, w.Body)
	}
}

func TestARestoredNodeThatRefusesClientsMakesNoBackup(t *testing.T) {
	n, b := newBackupNode(t)
	for _, n.split = range []error{cluster.ErrSplit, cluster.ErrSplitUnknown} {
		for _, query := range []string{"", "?" + wire.ParamLocal + "=true"} {
			if w := post(b.create, wire.BackupPath+query, ""); w.Code != 503 || !strings.Contains(w.Body.String(), "no backups") {
				t.Fatalf("got %d %q", w.Code, w.Body)
			}
		}
	}
}

// pressedNode ends its backup when a test calls end.
type pressedNode struct {
	*backupNode
	end     context.CancelCauseFunc
	stopped chan struct{}
}

func (n *pressedNode) WatchBackup(ctx context.Context) (context.Context, func()) {
	ctx, n.end = context.WithCancelCause(ctx)
	return ctx, func() { close(n.stopped) }
}

// deafClient reads nothing. Its writes fail when they get a deadline.
type deafClient struct {
	*httptest.ResponseRecorder
	writing func()
	aborted chan struct{}
}

func (c deafClient) Write([]byte) (int, error) {
	c.writing()
	select {
	case <-c.aborted:
	case <-time.After(backupWriteTimeout / 2):
	}
	return 0, os.ErrDeadlineExceeded
}

func (c deafClient) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() {
		close(c.aborted)
	}
	return nil
}

func TestABackupGivesWayWithoutWaitingForItsClient(t *testing.T) {
	node, b := newBackupNode(t)
	n, log := &pressedNode{backupNode: node, stopped: make(chan struct{})}, &strings.Builder{}
	b.replica, b.log = n, slog.New(slog.NewTextHandler(log, nil))
	request, endRequest := context.WithCancel(t.Context())
	defer endRequest()
	client := deafClient{httptest.NewRecorder(), func() {
		n.end(errors.New("appends need the space"))
		endRequest() // as net/http does after a failed write
	}, make(chan struct{})}
	b.create(client, httptest.NewRequestWithContext(request, http.MethodPost, wire.BackupPath, nil))
	if !tasks.IsClosed(client.aborted) || !tasks.IsClosed(n.stopped) || !strings.Contains(log.String(), "appends need the space") {
		t.Fatalf("the backup has not been aborted with its reason: %s", log)
	}
}

func TestBackupIsRejectedWithAReason(t *testing.T) {
	noLeader := func(n *backupNode, _ *backups) {
		n.wait = func(context.Context) error { return errors.New("no leader") }
	}
	for name, c := range map[string]struct {
		change func(*backupNode, *backups)
		query  string
		status int
		reason string
	}{
		"another backup runs": {func(_ *backupNode, b *backups) { b.running <- struct{}{} }, "", 409, "BACKUP_RUNNING"},
		"damaged replica": {func(n *backupNode, _ *backups) { n.damage = "wrong checksum" }, "", 503,
			"REPLICA_DAMAGED"},
		"no leader":               {noLeader, "", 503, "NO_LEADER"},
		"node is stopping":        {func(n *backupNode, _ *backups) { n.closed = true }, "", 503, "STOPPING"},
		"base of another cluster": {nil, "?base_cluster=c2&base_index=3", 409, wire.ReasonBaseMismatch},
		"base is newer":           {nil, "?base_cluster=c1&base_index=8", 409, wire.ReasonBaseMismatch},
		"base without an index":   {nil, "?base_cluster=c1", 400, "MALFORMED"},
		"no leader, local backup": {noLeader, "?local=true", 200, ""},
		"discarded database":      {func(n *backupNode, _ *backups) { _ = n.Discard() }, "?local=true", 503, "has no database"},
		"base is older":           {nil, "?base_cluster=c1&base_index=7", 200, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n, b := newBackupNode(t)
			if c.change != nil {
				c.change(n, b)
			}
			w := post(b.create, wire.BackupPath+c.query, "")
			if w.Code != c.status || !strings.Contains(w.Body.String(), c.reason) {
				t.Fatalf("got %d %s, want %d %s", w.Code, w.Body, c.status, c.reason)
			}
		})
	}
}

func TestBackupWithATooLargeTableIsRejected(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, b := newBackupNode(t)
	w := post(b.create, wire.BackupPath+"?base_cluster=c1&base_index=7", strings.Repeat("x", backup.BaseRecordsBytesMax+1))
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "full backup") {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
}

func TestStopCancelsARunningBackup(t *testing.T) {
	n, _ := newBackupNode(t)
	a, err := New(Config{Replica: n, Cluster: n})
	if err != nil {
		t.Fatal(err)
	}
	create := a.routes[slices.IndexFunc(a.routes, func(r route) bool { return r.pattern == "POST "+wire.BackupPath })].handler
	entered := make(chan struct{})
	n.wait = func(ctx context.Context) error {
		close(entered)
		<-ctx.Done()
		return ctx.Err()
	}
	status := make(chan int)
	go func() { status <- post(create, wire.BackupPath, "").Code }()
	<-entered
	a.Stop()
	a.Stop()
	if code := <-status; code != http.StatusServiceUnavailable {
		t.Fatalf("got %d", code)
	}
}

func TestLastBackupSurvivesARestart(t *testing.T) {
	n, b := newBackupNode(t)
	if got := testutil.ToFloat64(b.last); got != 0 {
		t.Fatalf("before the first backup the metric is %v", got)
	}
	taken := time.Now().Add(-time.Minute).UTC().Truncate(time.Millisecond)
	body := func(at time.Time) string {
		return fmt.Sprintf(`{"id":"b1","index":7,"taken_at":%q}`, at.Format(time.RFC3339Nano))
	}
	for name, body := range map[string]string{"empty": "", "no id": `{"index":3}`,
		"in the future": body(time.Now().Add(time.Hour))} {
		if w := post(b.complete, wire.BackupDonePath, body); w.Code != http.StatusBadRequest {
			t.Fatalf("%s: got %d %s", name, w.Code, w.Body)
		}
	}
	if w := post(b.complete, wire.BackupDonePath, body(taken)); w.Code != http.StatusOK {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	for name, b := range map[string]*backups{"before the restart": b, "after the restart": n.backups(t)} {
		if got, want := testutil.ToFloat64(b.last), float64(taken.UnixMilli())/1000; got != want {
			t.Fatalf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestAFailedBackupIsAConditionUntilTheNextOne(t *testing.T) {
	n, _ := newBackupNode(t)
	synctest.Test(t, func(t *testing.T) {
		list := conditions.New(conditions.Config{})
		b, err := newBackups(Config{Replica: n, Cluster: n, Conditions: list, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		fail := func() { post(b.fail, wire.BackupFailedPath, `{"error":"no space left"}`) }
		for name, end := range map[string]func(){
			"this node":      func() { post(b.complete, wire.BackupDonePath, `{"id":"b1","index":7}`) },
			"another member": func() { time.Sleep(time.Second); n.others[0].LastBackup = time.Now() },
			"a day":          func() { time.Sleep(failedBackupLife) },
		} {
			n.others = []cluster.Member{{NodeID: "n2", LastBackup: time.Now().Add(-time.Second)}}
			c := conditionstest.Cycle(t, conditions.BackupFailed, conditionstest.Checked(list), fail, end)
			if !strings.HasSuffix(c.Message, "no space left") {
				t.Fatalf("%s: got %q", name, c.Message)
			}
		}
	})
}
