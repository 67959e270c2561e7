package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/internal/lru"
	"mainstem/stream"
)

// A node checks the quotas of a write before it proposes the write, so they need no replicated state. The local
// replica lacks the writes that are on their way. The node therefore adds up all growth that it admits to a
// folder. Only if the usage and this sum leave no room, it settles the folder: it waits for the admitted writes
// and for a current replica, and decides with the exact usage.

const (
	// writtenFoldersBytesMax limits the memory for the admitted growth of folders. It suffices for 16,384 folders with
	// names of usual length.
	writtenFoldersBytesMax = 8 << 20
	// folderWritesBytes is the memory of a folderWrites with its entry in the cache.
	folderWritesBytes = lru.EntryBytes + 192
	// allWrites is the weight with which a request waits for all other writes to its folder.
	allWrites = math.MaxInt32
)

// errMustWait is the result of reserve for a write with cannotWait whose folder must be settled first.
var errMustWait = errors.New("the write must wait for its folder")

// folderWrites are the writes of this node to a folder with a quota.
type folderWrites struct {
	running  *semaphore.Weighted // one unit for each admitted write, until its result
	settling *semaphore.Weighted // held by the one request that may settle the folder
	// streams and bytes are the growth that was admitted since the folder was settled.
	streams, bytes atomic.Uint64
}

func (r *Replica) writesTo(folder stream.Name) *folderWrites {
	w, ok := r.writtenFolders.Get(folder)
	if !ok {
		w = &folderWrites{running: semaphore.NewWeighted(allWrites), settling: semaphore.NewWeighted(1)}
		w, _ = r.writtenFolders.GetOrAdd(stream.Name(strings.Clone(string(folder))), w, folderWritesBytes+int64(len(folder)))
	}
	return w
}

// quotaWrite is what the check of quotas needs of a create, an append or a change of labels.
type quotaWrite struct {
	name      stream.Name
	dataBytes uint64
	labels    stream.Labels // a change
	producer  *stream.Producer
	isFree    bool // The producer is temporary, and needs no room in the folder.
	mayCreate bool
	cmd       stream.Command // nil for a wake event

	cannotWait bool // Its request holds room for other writes.
}

// quotaWriteOf returns a write without growth for a command that adds nothing to a folder.
func quotaWriteOf(cmd stream.Command) (w quotaWrite) {
	switch c := cmd.(type) {
	case stream.Append:
		w = quotaWrite{name: c.Name, labels: c.Labels, cmd: cmd}
		if !c.Body.Empty() { // A close without data and labels always works, and a heartbeat stores no producer.
			w.dataBytes, w.producer, w.mayCreate = c.Body.Len(), c.Producer, c.Create != nil
		}
	case stream.SetLabels:
		w = quotaWrite{name: c.Name, labels: c.Labels, cmd: cmd}
	case stream.Create:
		w = quotaWrite{name: c.Name, dataBytes: c.Body.Len(), labels: c.Labels, mayCreate: true, cmd: cmd}
		if c.Fork != nil && c.Fork.Loaded != nil {
			w.dataBytes += uint64(len(c.Fork.Loaded.Data))
		}
	}
	return w
}

// emptyState is never changed. On the stack, it would enlarge that of each append.
var emptyState stream.State

// growth estimates what the write adds. It omits the parts of the state that have a small limit for each stream,
// except for the labels.
func (w *quotaWrite) growth() stream.Usage {
	var u stream.Usage
	if w.mayCreate {
		u = emptyState.Usage(w.name)
	}
	if w.producer != nil && !w.isFree {
		u.Bytes += stream.UsageOfProducer(w.producer.ID).Bytes
	}
	if w.labels != "" {
		u.Bytes += uint64(len(w.labels)) + 1 // with the separator after the other labels
	}
	u.Bytes += w.dataBytes
	return u
}

// reservation has the folders that keep room for one write.
type reservation []*folderWrites

// release ends the reservation, and returns an empty one.
func (room reservation) release() reservation {
	for _, writes := range room {
		writes.running.Release(1)
	}
	return room[:0]
}

// reserve returns an error unless all folders of the stream have room for a write. It appends them to room, which the
// caller releases in both cases.
func (r *Replica) reserve(ctx context.Context, permit *admit.Permit, w quotaWrite, room reservation) (reservation, error) {
	if len(r.cfg.Quotas) == 0 || w.growth() == (stream.Usage{}) {
		return room, nil
	}
	w.isFree = w.producer != nil && stream.IsTemporaryProducer(w.producer.ID) &&
		r.cfg.Cluster.Supports(stream.TemporaryProducersFeatureLevel)
	for folder, q := range r.cfg.Quotas.Of(w.name) {
		check := quotaCheck{replica: r, permit: permit, write: w, folder: folder, quota: q, writes: r.writesTo(folder)}
		switch err := check.admit(ctx); {
		case err == nil:
			room = append(room, check.writes)
		case !errors.Is(err, problem.Damaged): // A node with a damaged database still accepts writes.
			return room, err
		}
	}
	return room, nil
}

// CheckRoom returns an error if a folder of a stream has no room for n bytes that the log itself will append.
func (r *Replica) CheckRoom(ctx context.Context, permit *admit.Permit, name stream.Name, n uint64) error {
	room, err := r.reserve(ctx, permit, quotaWrite{name: name, dataBytes: n}, nil)
	room.release()
	return err
}

// Quotas returns Config.Quotas.
func (r *Replica) Quotas() Quotas { return r.cfg.Quotas }

// quotaCheck checks one write against the quota of one folder.
type quotaCheck struct {
	replica *Replica
	permit  *admit.Permit
	write   quotaWrite
	folder  stream.Name
	quota   *Quota
	writes  *folderWrites
}

// admit returns nil if the write may be proposed. It then holds one unit of folderWrites.running.
func (k *quotaCheck) admit(ctx context.Context) error {
	if ok, err := k.admitByEstimate(ctx); ok || err != nil {
		return err
	}
	if k.write.cannotWait {
		return errMustWait
	}
	w := k.writes
	if err := w.settling.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.settling.Release(1)
	if ok, err := k.admitByEstimate(ctx); ok || err != nil { // Another request can have settled the folder.
		return err
	}
	if err := w.running.Acquire(ctx, allWrites); err != nil {
		return err
	}
	if err := k.settle(ctx); err != nil {
		w.running.Release(allWrites)
		return err
	}
	w.running.Release(allWrites - 1)
	return nil
}

// admitByEstimate admits a write that fits even if the replica has none of the writes admitted before.
func (k *quotaCheck) admitByEstimate(ctx context.Context) (ok bool, err error) {
	w, growth := k.writes, k.write.growth()
	if k.write.cannotWait {
		if !w.running.TryAcquire(1) {
			return false, nil
		}
	} else if err := w.running.Acquire(ctx, 1); err != nil {
		return false, err
	}
	used, err := k.usage(ctx)
	used.Count += w.streams.Add(growth.Count) - growth.Count
	used.Bytes += w.bytes.Add(growth.Bytes) - growth.Bytes
	if err == nil && k.quota.fitsBytes(used, growth) && k.quota.fitsStreams(used, growth) {
		return true, nil
	}
	w.streams.Add(-growth.Count)
	w.bytes.Add(-growth.Bytes)
	w.running.Release(1)
	return false, err
}

// settle decides with the exact usage. No other write of this node to the folder is running.
func (k *quotaCheck) settle(ctx context.Context) error {
	q, growth := k.quota, k.write.growth()
	if err := k.replica.WaitBeforeWrite(ctx); err != nil {
		return err
	}
	k.writes.streams.Store(0)
	k.writes.bytes.Store(0)
	used, err := k.usage(ctx)
	if err != nil {
		return err
	}
	exact, err := k.exactGrowth()
	switch {
	case err != nil:
		return err
	case !q.fitsStreams(used, exact):
		return k.exceeded(problem.QuotaStreams, fmt.Sprintf("%d streams", q.StreamsMax))
	case !q.fitsBytes(used, exact) && !k.fitsIntoReserve(used, exact):
		return k.exceeded(problem.QuotaBytes, fmt.Sprintf("%d bytes", q.BytesMax))
	}
	k.writes.streams.Store(growth.Count)
	k.writes.bytes.Store(growth.Bytes)
	return nil
}

// fitsIntoReserve reports whether the write only closes its stream or deletes rows, and fits into twice the quota. Without
// this room, the writer in a full folder could not label its stream as failed, and the owner could only delete whole streams.
func (k *quotaCheck) fitsIntoReserve(used, growth stream.Usage) bool {
	cmd, isAppend := k.write.cmd.(stream.Append)
	if !isAppend || used.Bytes+growth.Bytes > 2*uint64(k.quota.BytesMax) {
		return false
	}
	s, _ := k.replica.state(cmd.Name) // exactGrowth reports errors.
	return s != nil && (cmd.OnlyCloses() || cmd.OnlyDeletesRows(s))
}

// exceeded returns the error of a write that does not fit. The repetition of an append with If-Match or Stream-Seq
// gets the rejection of the log instead, because its first attempt can be stored. It is not proposed, because its
// condition could become true on the way.
func (k *quotaCheck) exceeded(kind *problem.Kind, limit string) error {
	if repeated, ok := k.write.cmd.(stream.Append); ok {
		if s, _ := k.replica.state(repeated.Name); s != nil { // exactGrowth reports errors.
			if rej := repeated.CheckExpectations(s); rej != nil {
				return rej
			}
		}
	}
	refusal := kind.With(fmt.Sprintf("the folder %s/ has a quota of %s, which this request would exceed", k.folder, limit))
	refusal.Folder = string(k.folder) + "/"
	return refusal
}

func (k *quotaCheck) usage(ctx context.Context) (used stream.Usage, err error) {
	r, folder := k.replica, k.folder
	if used, ok := r.cfg.Database.KnownFolderUsage(folder); ok {
		return used, nil
	}
	return Scan(ctx, r, k.permit, func(d Database) (stream.Usage, error) { return d.FolderUsage(folder) })
}

// exactGrowth is quotaWrite.growth with the current state of the stream. A write that the log rejects, or
// recognises as a repetition, adds nothing. Its client thus gets the true result in a full folder too.
func (k *quotaCheck) exactGrowth() (growth stream.Usage, err error) {
	w := k.write
	s, err := k.replica.state(w.name) // without a scan, for which all writers of the folder would wait
	switch {
	case err != nil || s == nil && w.mayCreate:
		return w.growth(), err
	case s == nil:
		return growth, nil
	}
	_, isPut := w.cmd.(stream.Create)
	_, isPatch := w.cmd.(stream.SetLabels)
	addsNothing := isPut || s.Closed && !isPatch
	if p := w.producer; p != nil && !addsNothing {
		last, known, err := k.replica.producer(w.name, p.ID)
		if err != nil {
			return growth, err
		}
		if known {
			w.producer = nil
			addsNothing = p.Epoch < last.Epoch || p.Epoch == last.Epoch && p.Seq <= last.LastSeq
		}
	}
	if a, ok := w.cmd.(stream.Append); ok && len(a.IDs) > 0 && !addsNothing {
		if addsNothing, err = k.replica.cfg.Database.RemembersIDs(w.name, a.IDs); err != nil {
			return growth, k.replica.checked(err)
		}
	}
	switch {
	case addsNothing && w.mayCreate: // If the stream is deleted first, the write replaces it.
		return stream.Usage{Bytes: w.dataBytes - min(w.dataBytes, s.StoredBytes())}, nil
	case addsNothing:
		return growth, nil
	}
	labels := s.Labels.With(w.labels)
	if len(labels) > stream.LabelsBytesMax {
		return growth, nil
	}
	w.mayCreate, w.labels = false, ""
	growth = w.growth()
	growth.Bytes += uint64(len(labels))
	growth.Bytes -= min(growth.Bytes, uint64(len(s.Labels)))
	return growth, nil
}
