package stream

// Command is a requested change in the form that is written to the Raft log. Replicas execute
// commands in the order of the log; see Decide.
//
// All writes wait while a replica executes a command, so the comment of each command states a bound
// for its work, and a test of package fsm checks it. The bounds use these units:
//
//   - A state is the state of a stream with its entries in the indexes. Loading it can read the last
//     record of the stream.
//   - A record has the appends of one log entry to one stream.
//   - A removal deletes a stream and at most ForkSourcesMax of its sources. Storage needs a limited
//     number of keys for each, whatever its size. Each link of these streams updates one subscription.
//
// Every command that names a stream can cause its removal, because the stream can have expired. A
// command can also search the uncommitted changes in memory, which the size of the log entries limits.
type Command interface {
	kind() commandKind
	streamName() Name
}

// Create creates a stream with a configuration, or confirms that it exists with this configuration
// (§5.1, §4.2).
//
// Bound: two states, the records at the fork point, two blocks for each of BlockDepthMax folders, and the
// subscriptions as for Append. It stores the bytes of the command and at most forkCopyBytesMax more.
type Create struct {
	Name        Name
	ContentType ContentType // "" selects the type of the source, or else DefaultContentType
	Policy
	Closed      bool
	CloseReason CloseReason // applies only if the command creates a closed stream
	Body        Payload
	Fork        *Fork
	Compact     bool          // Stream-Compact
	Lease       *LeaseRequest // applies only if the command creates the stream; nil for none
	Checkpoint  string        // name for the start of Body; "" for none
	Labels      Labels        // apply only if the command creates the stream

	Defaults Policy // of the rule for the name; a new stream gets the values that it lacks

	If *Precondition // nil for none
}

// Fork names the source of a fork and the fork point (§4.2).
type Fork struct {
	Source    Name
	Offset    *Offset      // nil means the tail of the source
	SubOffset uint64       // number of messages (JSON) or bytes after Offset
	Loaded    *LoadedBytes // the answer to the rejection NeedsBytes; otherwise nil
}

// LoadedBytes is data of the source that a fork carries, because it is archived or large.
type LoadedBytes struct {
	At     Offset // incarnation under which the data is stored, and its position
	Data   []byte
	Packed []byte // see Payload.Packed
}

// Append adds data to the end of a stream, closes the stream, or both (§5.2, §5.3).
//
// Bound: one state, one producer, two keys for each ID, and subs.ImmediateUpdatesMax subscriptions. It stores the
// bytes of the command. If it creates its stream, it also reads the blocks as Create does. A temporary producer can
// displace a page of the journal, whose 128 producers then get their own keys.
type Append struct {
	Name        Name
	ContentType ContentType // type of Body; "" if Body is empty
	Body        Payload
	Seq         string // Stream-Seq; "" if absent
	Producer    *Producer
	IDs         []MessageID // nil for none
	Close       bool
	CloseReason CloseReason   // applies only if the command closes the stream
	IfMatch     *Offset       // required tail; nil for any, the zero offset for an empty stream
	Lease       *LeaseRequest // nil for none; without Body and Close, the command is a heartbeat
	Checkpoint  string        // name for the start of Body; "" for none
	Labels      Labels        // a change; it applies only if the append is accepted and is no repetition
	Create      *Policy       // If it is set, a first append creates a missing stream with these Defaults.
	Lifetime    *Lifetime     // of the stream that the append creates, as in a Create; nil for none
	If          *Precondition // nil for none; unlike IfMatch, it needs PreconditionsFeatureLevel
}

// Delete deletes a stream (§5.4).
//
// Bound: one removal.
type Delete struct {
	Name Name
	If   *Precondition // nil for none
}

// Touch renews the TTL of a stream after a read (§5.1).
//
// Bound: one state.
type Touch struct{ Name Name }

// Expire deletes a stream if its deadline has passed.
//
// Bound: one removal.
type Expire struct{ Name Name }

// OpenSession opens a session for a node. A batch that the node proposes twice in a session is
// applied once. OpenSession itself is proposed without a session.
//
// Bound: it writes one key, and one for each of at most SessionsMax sessions that end.
type OpenSession struct{}

// ChecksumRange makes every replica compute a checksum of its database as of this log entry, so
// that the replicas can be compared. The range begins at the key From and has about Bytes bytes.
// The command changes no stream.
//
// Bound: no key. Package scrub reads the range later, at a limited rate.
type ChecksumRange struct {
	From  string
	Bytes uint64
}

// SubscriptionCommand contains a command of package subs. This package only encodes and decodes it.
// The result is in Outcome.SubscriptionResult.
//
// Bound: that of the command inside.
type SubscriptionCommand struct{ Encoded []byte }

// Trim removes the oldest data of a stream: everything before To, and everything that the retention
// of the stream does not keep. It also drops expired message IDs.
//
// Bound: two states, and one record for each step of a binary search. Storage needs a limited number of
// keys for each freed range, and writes the records at its ends again.
type Trim struct {
	Name Name
	To   *Offset       // nil to apply the retention only
	If   *Precondition // nil for none
}

// Erase removes the data of a soft-deleted stream although forks inherit it.
//
// Bound: one state, as many keys as the removal of one stream, and one ContinueErase.
type Erase struct {
	Name Name
	If   *Precondition // of the deleted stream; nil for none
}

// RenewLease renews the writer lease of a stream for an append that a node has rejected because of a
// limit.
//
// Bound: one state.
type RenewLease struct{ Name Name }

// ExpireLease appends the will of a stream and closes it. It does nothing if the lease has another
// version now.
//
// Bound: that of an Append with WillBytesMax bytes.
type ExpireLease struct {
	Name    Name
	Version LeaseVersion
	// Term is the term of the leader that measured the time. Package fsm ignores the command in a log
	// entry of another term, because an election restarts all leases.
	Term uint64
}

// Probe changes nothing. It counts as adding data, so it succeeds only while the cluster accepts
// appends.
//
// Bound: no key.
type Probe struct{}

// Compact executes the next step of the compaction of a stream. It contains the settings of the
// leader, so that all replicas use the same ones.
//
// Bound: one state, and rows for compactMessagesMax messages or compactBytesMax bytes, and for the
// rest of the last append. It reads the records of these messages once.
type Compact struct {
	Name            Name
	MinAge          Time // younger messages are not compacted
	DeleteRetention Time // how long a delete message stays after it was compacted
}

// TierCommand changes where data is stored. It changes no stream. Package fsm executes it.
//
// Bound: the state of the tier, and the bound of the operation.
type TierCommand struct{ Operation TierOperation }

// Check returns an error if a value of the command is out of range.
func (c TierCommand) Check() error {
	if !c.Operation.isValid() {
		return errOutOfRange
	}
	return nil
}

// commandKind is the first byte of an encoded command. Only add kinds at the end.
type commandKind uint8

const (
	_ commandKind = iota
	kindCreate
	kindAppend
	kindDelete
	kindTouch
	kindExpire
	kindOpenSession
	kindChecksumRange
	kindSubscriptionCommand
	kindTrim
	kindErase
	kindRenewLease
	kindExpireLease
	kindProbe
	kindCompact
	kindTier
	kindRecall // a TierCommand that adds data
	kindRepairClock
	kindContinueErase
	kindBranch
	kindContinueNumbering
	kindSetPolicy
	kindPurge
	kindAdvancePurge
	kindClearUnreadable
	kindSetLabels
	kindBlockFolder
	kindUnblockFolder
	kindAgeProducers
	kindDropProducers
)

// addsData reports whether commands of this kind add data. The others are accepted when a disk is
// full, because they are small or free space. A new kind counts as adding data until it is listed
// here.
func (k commandKind) addsData() bool {
	switch k {
	case kindDelete, kindTouch, kindExpire, kindOpenSession, kindChecksumRange, kindTrim, kindErase, kindRenewLease,
		kindTier, kindRepairClock, kindSetPolicy, kindContinueErase, kindPurge, kindAdvancePurge, kindClearUnreadable,
		kindBlockFolder, kindUnblockFolder, kindAgeProducers, kindDropProducers:
		return false
	}
	return true
}

// AddsData reports whether the command adds data, so that it needs free disk space.
func AddsData(c Command) bool { return c.kind().addsData() }

func (Create) kind() commandKind { return kindCreate }
func (Append) kind() commandKind { return kindAppend }
func (Delete) kind() commandKind { return kindDelete }
func (Touch) kind() commandKind  { return kindTouch }
func (Expire) kind() commandKind { return kindExpire }

func (OpenSession) kind() commandKind         { return kindOpenSession }
func (ChecksumRange) kind() commandKind       { return kindChecksumRange }
func (SubscriptionCommand) kind() commandKind { return kindSubscriptionCommand }
func (Trim) kind() commandKind                { return kindTrim }
func (Erase) kind() commandKind               { return kindErase }
func (RenewLease) kind() commandKind          { return kindRenewLease }
func (ExpireLease) kind() commandKind         { return kindExpireLease }
func (Probe) kind() commandKind               { return kindProbe }
func (Compact) kind() commandKind             { return kindCompact }

func (c TierCommand) kind() commandKind {
	if _, ok := c.Operation.(RecallExtent); ok {
		return kindRecall
	}
	return kindTier
}

func (c Create) streamName() Name { return c.Name }
func (c Append) streamName() Name { return c.Name }
func (c Delete) streamName() Name { return c.Name }
func (c Touch) streamName() Name  { return c.Name }
func (c Expire) streamName() Name { return c.Name }
func (c Trim) streamName() Name   { return c.Name }
func (c Erase) streamName() Name  { return c.Name }

func (OpenSession) streamName() Name         { return "" }
func (ChecksumRange) streamName() Name       { return "" }
func (SubscriptionCommand) streamName() Name { return "" }
func (TierCommand) streamName() Name         { return "" }
func (Probe) streamName() Name               { return "" }

func (c RenewLease) streamName() Name  { return c.Name }
func (c ExpireLease) streamName() Name { return c.Name }
func (c Compact) streamName() Name     { return c.Name }
