package adminapi

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/problem"
	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/storage/backup"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

const (
	// backupWriteTimeout is the time for which a client may receive nothing of a backup. During a backup, the
	// database keeps the data that was overwritten.
	backupWriteTimeout = time.Minute
	backupChunkBytes   = 64 << 10
	// readIndexTimeout limits the wait for the data that was acknowledged before the backup.
	readIndexTimeout = 10 * time.Second
	// failedBackupLife is the time for which a failed backup is a condition if no complete one follows.
	failedBackupLife = 24 * time.Hour
)

// Replica is the local replica of the streams. *node.Node implements it.
type Replica interface {
	Checksum(ctx context.Context) (storage.Sum, error)
	// View returns the state of the database at this moment. The caller closes it.
	View() (*storage.View, error)
	// WatchBackup returns a context that ends if appends need the disk space that the running backup keeps.
	WatchBackup(context.Context) (_ context.Context, stop func())
	// Damage describes the damage of the replica, or returns "".
	Damage() string
	// LastBackup returns the last complete backup. Its ID is "" if there was none.
	LastBackup() (datadir.LastBackup, error)
	SaveLastBackup(datadir.LastBackup) error
}

// backups sends the database to one client at a time.
type backups struct {
	replica Replica
	cluster Cluster
	tier    TierLog // may be nil
	version string
	log     *slog.Logger

	running tasks.Mutex // held while a backup runs
	last    prometheus.Gauge

	failed      atomic.Pointer[failedBackup] // nil if a complete backup has followed
	checkFailed func()                       // updates the condition at once
}

// failedBackup is what a command has reported.
type failedBackup struct {
	cause string
	at    time.Time
}

func newBackups(cfg Config) (*backups, error) {
	b := &backups{replica: cfg.Replica, cluster: cfg.Cluster, tier: cfg.TierLog, log: cfg.Log, running: tasks.NewMutex()}
	b.checkFailed = cfg.Conditions.Watch(conditions.BackupFailed, b.faults)
	if cfg.Diagnosis != nil {
		b.version = cfg.Diagnosis.Config.Version
	}
	b.last = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "mainstem_last_backup_timestamp_seconds",
		Help: "Unix time of the last complete backup that was read from this node; 0 if there was none. " +
			"The highest value of all nodes counts.",
	})
	if cfg.Metrics != nil {
		cfg.Metrics.MustRegister(b.last)
	}
	last, err := b.replica.LastBackup()
	if err == nil && last.ID != "" {
		b.setLast(last)
	}
	return b, err
}

func (b *backups) setLast(last datadir.LastBackup) {
	b.last.Set(float64(last.TakenAt.UnixMilli()) / 1000)
}

func (b *backups) routes(lifetime context.Context) []route {
	return []route{
		{"POST " + wire.BackupPath, admins, until(lifetime, b.create)},
		{"POST " + wire.BackupDonePath, admins, b.complete},
		{"POST " + wire.BackupFailedPath, admins, b.fail},
	}
}

// create sends a backup that contains all data that was acknowledged before the request.
func (b *backups) create(w http.ResponseWriter, r *http.Request) {
	if !b.running.TryLock() {
		problem.Write(w, r, problem.BackupRunning.Text(
			"another backup is being read from this node; wait for its end, or use another node"))
		return
	}
	defer b.running.Unlock()
	base, err := readBase(w, r)
	if err != nil {
		problem.BadRequest(w, r, err.Error())
		return
	}
	if b.replica.Damage() != "" {
		problem.Write(w, r, problem.Damaged.Text("the replica of this node is damaged; use another node"))
		return
	}
	if err := b.cluster.CheckSplit(); err != nil { // A later restore would prefer this backup to those with newer data.
		problem.Write(w, r, problem.NotReady.Text(err.Error()+"; it makes no backups either"))
		return
	}
	ctx := r.Context()
	local, _ := strconv.ParseBool(r.URL.Query().Get(wire.ParamLocal))
	if !local {
		limited, cancel := context.WithTimeout(ctx, readIndexTimeout)
		err := b.cluster.WaitCurrent(limited)
		cancel()
		if err != nil {
			problem.Write(w, r, problem.NoLeader.Text(
				"this node cannot find out whether its replica is current: "+err.Error()+"; --local backs up the replica as it is"))
			return
		}
	}
	watched, stop := b.replica.WatchBackup(ctx)
	defer stop()
	err = b.send(watched, w, r, base, local)
	switch cause := context.Cause(watched); {
	case err != nil && cause != nil && !errors.Is(cause, context.Cause(ctx)): // The failed write also ends the request.
		err = cause
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("the client has read nothing for %v; check the destination of the backup: %w", backupWriteTimeout, err)
	}
	if err != nil {
		b.log.Warn("backup failed", "client", r.RemoteAddr, "err", err)
	}
}

// readBase returns the earlier backup on which the new one is based, or the zero value.
func readBase(w http.ResponseWriter, r *http.Request) (base backup.Request, err error) {
	q := r.URL.Query()
	if base.ClusterID = q.Get(wire.ParamBaseCluster); base.ClusterID == "" {
		return base, nil
	}
	if base.Index, err = strconv.ParseUint(q.Get(wire.ParamBaseIndex), 10, 64); err != nil || base.Index == 0 {
		return base, fmt.Errorf("%s is %q, not a log index", wire.ParamBaseIndex, q.Get(wire.ParamBaseIndex))
	}
	if base.Records, err = io.ReadAll(http.MaxBytesReader(w, r.Body, backup.BaseRecordsBytesMax)); err != nil {
		return base, fmt.Errorf("read the record list of the earlier backup: %w; create a full backup", err)
	}
	return base, nil
}

// send writes the backup, or an error response.
func (b *backups) send(ctx context.Context, w http.ResponseWriter, r *http.Request, base backup.Request,
	local bool) (err error) {
	view, hold, err := b.openView(ctx, local)
	sent := false
	defer func() {
		if !sent && hold != "" {
			err = errors.Join(err, b.release(ctx, hold))
		}
	}()
	if errors.Is(err, errNotHeld) {
		problem.Write(w, r, problem.TierUnavailable.Text(err.Error()+"; try again, or use --local to do without this"))
		return err
	}
	if errors.Is(err, stream.ErrNoDatabase) {
		problem.Write(w, r, problem.NoLeader.Text(stream.ErrNoDatabase.Error()+"; use another node"))
		return err
	}
	if err != nil {
		problem.Write(w, r, problem.Stopping.Text("this node is stopping; use another node"))
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	g, err := view.Globals()
	archive, tierErr := view.TierState()
	if err = errors.Join(err, tierErr); err != nil {
		problem.Write(w, r, problem.Unreadable.Text(err.Error()))
		return err
	}
	st := b.cluster.Status(ctx)
	switch {
	case g.Applied == 0:
		problem.Write(w, r, problem.NotReady.Text("the replica of this node is still empty; use another node"))
		return nil
	case base.ClusterID != "" && (base.ClusterID != st.ClusterID || base.Index > g.Applied):
		problem.Write(w, r, problem.BaseMismatch.Text(fmt.Sprintf(
			"the base is from cluster %s at index %d, and the replica of this node from cluster %s at index %d",
			base.ClusterID, base.Index, st.ClusterID, g.Applied)))
		return nil
	case base.ClusterID != "" && base.Index < archive.RecalledIndex:
		problem.Write(w, r, problem.BaseMismatch.Text(
			"archived data has returned to the nodes since the base was created"))
		return nil
	}
	started := time.Now()
	h := backup.Header{ClusterID: st.ClusterID, NodeID: st.NodeID, Version: b.version,
		Index: g.Applied, Term: g.Term, TakenAt: started.UTC(), ArchivedBytes: archive.ArchivedBytes, Hold: hold}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	client := newWatchedWriter(w, r, backupWriteTimeout)
	defer client.abortAfter(ctx)() // A slow client would keep the view open until it has read the reason.
	out := bufio.NewWriterSize(client, backupChunkBytes)
	if err := errors.Join(backup.Send(ctx, out, h, view, base), out.Flush()); err != nil {
		return err
	}
	sent = true
	b.log.Info("backup sent", "index", g.Applied, "base", base.Index, "duration", time.Since(started))
	return nil
}

var errNotHeld = errors.New("the cluster cannot protect the archived data of the backup from deletion")

// openView returns the view for a backup. It proposes commands only if the view has archived data and
// local is false. The caller must release the hold unless it sends the backup, also after an error.
func (b *backups) openView(ctx context.Context, local bool) (view *storage.View, hold string, err error) {
	if view, err = b.replica.View(); err != nil || local || b.tier == nil {
		return view, "", err
	}
	s, err := view.TierState()
	if err == nil && s.ArchivedBytes == 0 {
		return view, "", nil
	}
	if err = errors.Join(err, view.Close()); err == nil && s.Owner != b.cluster.Status(ctx).ClusterID {
		err = errors.New("it has not claimed the store at tier.url yet") // The claim would remove the hold.
	}
	if err == nil {
		hold = rand.Text()
		view, err = b.heldView(ctx, hold)
	}
	if err != nil {
		return nil, hold, fmt.Errorf("%w: %w", errNotHeld, err)
	}
	return view, hold, nil
}

// heldView opens a view between the two commands of a hold. The hold protects each object that was in use between them.
func (b *backups) heldView(ctx context.Context, hold string) (*storage.View, error) {
	ctx, cancel := context.WithTimeout(ctx, tierCommandTimeout)
	defer cancel()
	if err := b.tier.Submit(ctx, stream.HoldObjects{ID: hold}); err != nil {
		return nil, err
	}
	if err := b.cluster.WaitCurrent(ctx); err != nil {
		return nil, err
	}
	view, err := b.replica.View()
	if err != nil {
		return nil, err
	}
	if err := b.tier.Submit(ctx, stream.SealHold{ID: hold}); err != nil {
		return nil, errors.Join(err, view.Close())
	}
	return view, nil
}

// release removes the hold of a failed backup, also if its client has disconnected.
func (b *backups) release(ctx context.Context, hold string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tierCommandTimeout)
	defer cancel()
	if err := b.tier.Submit(ctx, stream.ReleaseHold{ID: hold}); err != nil {
		return fmt.Errorf("release the hold: %w; run `mainstem tier release %s`", err, hold)
	}
	return nil
}

// complete records a backup. Only the client can detect that the backup is stored completely.
func (b *backups) complete(w http.ResponseWriter, r *http.Request) {
	var last datadir.LastBackup
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, bodyBytesMax)).Decode(&last)
	if err == nil && (last.ID == "" || last.Index == 0 || last.TakenAt.After(time.Now().Add(time.Minute))) {
		err = fmt.Errorf("id %q, index %d and time %s do not describe a backup", last.ID, last.Index, last.TakenAt)
	}
	if err != nil {
		problem.BadRequest(w, r, err.Error())
		return
	}
	if err := b.replica.SaveLastBackup(last); err != nil {
		problem.Write(w, r, problem.NotSaved.Text(err.Error()))
		return
	}
	b.setLast(last)
	b.failed.Store(nil)
	b.checkFailed()
	b.log.Info("backup complete", "id", last.ID, "index", last.Index)
	writeDone(w)
}

// fail records the error of a backup. The node does not see the failures of the location itself.
func (b *backups) fail(w http.ResponseWriter, r *http.Request) {
	var failed wire.FailedBackup
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, bodyBytesMax)).Decode(&failed); err != nil {
		problem.BadRequest(w, r, err.Error())
		return
	}
	b.failed.Store(&failedBackup{cause: failed.Error, at: time.Now()})
	b.checkFailed()
	writeDone(w)
}

// faults finds conditions.BackupFailed. Behind a load balancer, the next backup can come from another member.
func (b *backups) faults() []conditions.Fault {
	failed := b.failed.Load()
	if failed == nil {
		return nil
	}
	hasNewer := func(m cluster.Member) bool { return m.LastBackup.After(failed.at) }
	if time.Since(failed.at) >= failedBackupLife || slices.ContainsFunc(b.cluster.Status(context.Background()).Members, hasNewer) {
		b.failed.CompareAndSwap(failed, nil)
		return nil
	}
	return []conditions.Fault{{Cause: failed.cause}}
}
