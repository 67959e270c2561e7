package consensus

import (
	"errors"
	"io"
	"math"
	"sync"
	"time"
)

const (
	// transferStallMax is the time for which the log is kept for a member that makes no progress.
	transferStallMax = 10 * time.Minute
	// transferSilenceMax is that time for a member that neither reads the snapshot nor reports.
	transferSilenceMax = snapshotIdleTimeout
)

var (
	errMemberRemoved = errors.New("the receiver of the snapshot is not a member any more")
	errTransferEnded = errors.New("the leader has removed the log after this snapshot, or needs its disk space; it sends a later one")
)

// Transfer is the return of a member through a snapshot of this node or of another one. It lasts until the member has also received the
// entries after the snapshot.
type Transfer struct {
	Member    string
	IsSending bool   // The snapshot is from this node, and the member has not installed it yet.
	Has       uint64 // index of the snapshot, and later of the last entry of the member
	LogBytes  uint64 // growth of the log since the start, if the transfer has prevented a truncation
}

// Transfers returns the running transfers.
func (g *Group) Transfers() []Transfer {
	if r := g.node.current.Load(); r != nil {
		return r.transport.transfers.list()
	}
	return nil
}

// EndTransfers ends the running transfers, which releases their snapshots and their log. No transfer begins until the
// caller calls resume. The members then receive the newest snapshot.
func (g *Group) EndTransfers() (resume func()) {
	if r := g.node.current.Load(); r != nil {
		return r.transport.transfers.suspend()
	}
	return func() {}
}

// snapshotTransfers keeps the log for members that receive a snapshot, or the entries after it.
//
// The log that such a member needs grows with the size of the database and with the load, so each fixed
// limit is too small for some cluster. The log is therefore kept while the member makes progress: it reads the
// snapshot, and then it reduces its lag. The owner of the disk decides whether there is room; see Group.EndTransfers.
// A snapshot is useless without this log, so the end of a transfer also stops its sender.
//
// Any voter can be the leader when the member has its snapshot, so each one also follows the transfers of the others.
type snapshotTransfers struct {
	ends     logEnds
	log      *sizedLog
	isMember func(id string) bool

	mu          sync.Mutex                 // guards the fields below, and the transfers
	active      map[*snapshotTransfer]bool // Raft can have two goroutines for a member that was added again.
	incoming    map[string]uint64          // by member, the index of the snapshot in its last report
	suspensions int
	released    bool // a prevented truncation has become possible since the last review
}

// logEnds returns the last log index that a member has reported, and the time of the report.
type logEnds interface {
	logEnd(id string) (index uint64, at time.Time)
}

type snapshotTransfer struct {
	member    string
	isOfOther bool      // Another node sends the snapshot; see observe.
	received  int64     // bytes of that snapshot, as last reported
	logBytes  uint64    // size of the log at the start
	begun     time.Time // of the transfer
	read      time.Time // of the last read of the snapshot, or begun
	installed time.Time // zero before; earlier reports of the member are about the log that the snapshot replaces
	has       uint64    // see Transfer.Has
	lagMin    uint64    // smallest lag in entries since the member has the snapshot
	deadline  time.Time // for the next progress
	held      uint64    // index up to which the log would be truncated without the transfer; 0 if it is
}

func newSnapshotTransfers(log *sizedLog, ends logEnds) *snapshotTransfers {
	return &snapshotTransfers{ends: ends, log: log, active: map[*snapshotTransfer]bool{}, incoming: map[string]uint64{},
		isMember: func(string) bool { return true }}
}

// begin keeps the log after a snapshot. It fails if a newer snapshot has removed this log since Raft has opened the older one.
func (t *snapshotTransfers) begin(id string, index uint64) (*snapshotTransfer, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.add(id, index)
}

// add is begin for a caller that holds mu.
func (t *snapshotTransfers) add(id string, index uint64) (*snapshotTransfer, error) {
	if first, err := t.log.FirstIndex(); t.suspensions > 0 || err == nil && first > index+1 {
		return nil, errTransferEnded
	}
	now := time.Now()
	transfer := &snapshotTransfer{
		member: id, logBytes: t.log.stored(), begun: now, read: now, has: index, lagMin: math.MaxUint64, deadline: now.Add(transferStallMax),
	}
	t.active[transfer] = true
	return transfer, nil
}

// sending records that a member reads its snapshot, and reports whether the transfer continues. After the last byte, the
// member checks and opens the snapshot. This may take as long as the transfer.
func (t *snapshotTransfers) sending(transfer *snapshotTransfer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for earlier := range t.active {
		if earlier.member == transfer.member && !earlier.installed.IsZero() {
			t.remove(earlier)
		}
	}
	transfer.noteRead()
	return t.active[transfer]
}

func (s *snapshotTransfer) noteRead() {
	s.read = time.Now()
	s.deadline = s.read.Add(transferStallMax + time.Since(s.begun))
}

// observe follows a snapshot of another node by the reports of its receiver. Each snapshot begins one transfer at most, so a
// transfer that has ended for lack of progress or of room does not return with the next report.
func (t *snapshotTransfers) observe(id string, incoming SnapshotProgress, logEnd uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := incoming.Index != 0 && incoming.Index != t.incoming[id]
	t.incoming[id] = incoming.Index
	for transfer := range t.active {
		isReceiving := transfer.installed.IsZero()
		switch {
		case transfer.member != id:
		case !transfer.isOfOther && transfer.has == incoming.Index:
			isNew = false
		case isNew && !isReceiving: // The member needs another snapshot.
			t.remove(transfer)
		case !transfer.isOfOther || !isReceiving:
		case transfer.has == incoming.Index:
			if incoming.ReceivedBytes > transfer.received {
				transfer.received = incoming.ReceivedBytes
				transfer.noteRead()
			}
		case incoming.Index == 0 && logEnd >= transfer.has:
			transfer.installed = time.Now()
		default: // The copy has failed.
			t.remove(transfer)
		}
	}
	if !isNew {
		return
	}
	if transfer, err := t.add(id, incoming.Index); err == nil { // Otherwise this node lacks the entries, or needs their space.
		transfer.isOfOther, transfer.received = true, incoming.ReceivedBytes
	}
}

// answered records the end of the request with the snapshot.
func (t *snapshotTransfers) answered(transfer *snapshotTransfer, isInstalled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if isInstalled {
		transfer.installed = time.Now()
	} else {
		t.remove(transfer)
	}
}

func (t *snapshotTransfers) list() (all []Transfer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update()
	for transfer := range t.active {
		next := Transfer{Member: transfer.member, IsSending: transfer.installed.IsZero() && !transfer.isOfOther, Has: transfer.has}
		if transfer.held > 0 {
			next.LogBytes = t.log.stored() - transfer.logBytes
		}
		all = append(all, next)
	}
	return all
}

func (t *snapshotTransfers) suspend() (resume func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.suspensions++
	for transfer := range t.active {
		t.remove(transfer)
	}
	return sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.suspensions--
	})
}

// review updates the transfers. It reports whether entries that were kept can now be removed. They can contain
// erased data, so they must not wait for the next regular snapshot.
func (t *snapshotTransfers) review() (released bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update()
	released, t.released = t.released, false
	return released
}

// truncatableTo returns the highest index up to which the log may be truncated, at most upTo. It
// keeps what the members need next. Raft also needs the term of the entry before that.
func (t *snapshotTransfers) truncatableTo(upTo uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update()
	allowed := upTo
	for transfer := range t.active {
		if transfer.has <= upTo {
			transfer.held, allowed = upTo, min(allowed, transfer.has-1)
		}
	}
	return allowed
}

// update records the progress of the members. It ends the transfer to a member that has caught up, has gone or makes
// no progress. The caller holds mu.
func (t *snapshotTransfers) update() {
	last, now := t.log.lastIndex(), time.Now()
	for transfer := range t.active {
		end, reported := t.ends.logEnd(transfer.member)
		if !transfer.installed.IsZero() && reported.After(transfer.installed) && end >= transfer.has {
			transfer.has = end
			if lag := last - min(end, last); lag < transfer.lagMin {
				transfer.lagMin, transfer.deadline = lag, now.Add(transferStallMax)
			}
		}
		if transfer.held > 0 && transfer.has > transfer.held {
			transfer.held, t.released = 0, true
		}
		hasGone := !t.isMember(transfer.member) || min(now.Sub(reported), now.Sub(transfer.read)) > transferSilenceMax
		if transfer.lagMin == 0 || hasGone || now.After(transfer.deadline) {
			t.remove(transfer)
		}
	}
}

// remove ends a transfer, if it is running. The caller holds mu.
func (t *snapshotTransfers) remove(transfer *snapshotTransfer) {
	t.released = t.released || t.active[transfer] && transfer.held > 0
	delete(t.active, transfer)
}

// sentSnapshot is the data of a snapshot on its way to a member. Each read counts as progress.
type sentSnapshot struct {
	data      io.Reader
	transfers *snapshotTransfers
	transfer  *snapshotTransfer
}

func (s sentSnapshot) Read(p []byte) (int, error) {
	if !s.transfers.isMember(s.transfer.member) {
		return 0, errMemberRemoved
	}
	if !s.transfers.sending(s.transfer) {
		return 0, errTransferEnded
	}
	n, err := s.data.Read(p)
	if source, ok := s.data.(io.Closer); ok && errors.Is(err, io.EOF) {
		// Raft closes the snapshot only after the response, for which it waits for hours. The files can have erased data.
		_ = source.Close()
	}
	return n, err
}
