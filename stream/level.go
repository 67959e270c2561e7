package stream

import "errors"

// During an upgrade, the members of a cluster run different versions. The feature level of a version
// states which commands, flags and results it supports. The leader proposes an envelope only if all
// members support its feature level.
//
// A change of the log raises FeatureLevel. RequiredFeatureLevel then returns the new level for new
// commands, and flagsFeatureLevel for new flags. If replicas change what they store, they switch at
// the first envelope that has the new level; see SetFeatureLevel.
const (
	// OldestFeatureLevel is the floor for stored data: this version opens the data and applies the log of every level.
	OldestFeatureLevel = 1
	// FeatureLevel is the feature level of this version.
	FeatureLevel = 15
	// OldestPeerFeatureLevel is the floor for running members: the level of the previous release. A cluster can hold it,
	// and that release must then be able to use everything that this version stores.
	OldestPeerFeatureLevel = 14
)

// What each level added. Stored log entries and replicas depend on these numbers, so none of them ever changes.
const (
	// ConvertedFeatureLevel marks the log entries that a version before level 1 has written. No node
	// proposes it. Replicas had applied different parts of these entries when they were upgraded, so
	// the rules must give the results of that version.
	ConvertedFeatureLevel = 0
	// leaseFeatureLevel added writer leases.
	leaseFeatureLevel = 2
	// compactionFeatureLevel added compacted streams.
	compactionFeatureLevel = 3
	// tierFeatureLevel added tiered storage.
	tierFeatureLevel = 4
	// BoundsFeatureLevel bounded the work of each command and the state that clients can create.
	BoundsFeatureLevel = 5
	// PositionsFeatureLevel added numbers of messages, checkpoints, packed bodies and rules for new streams.
	PositionsFeatureLevel = 6
	// PreconditionsFeatureLevel added the preconditions of commands and heartbeats.
	PreconditionsFeatureLevel = 7
	// ClearingFeatureLevel added the removal of all data that no reader can reach: trimmed appends that share a record or an
	// extent with a retained one, and the data of a soft-deleted stream that no fork inherits.
	ClearingFeatureLevel = 7
	// retiredInFolderFeatureLevel keeps an erased stream in its folder when a new stream takes its name.
	retiredInFolderFeatureLevel = 8
	// roomForDeletesFeatureLevel lets a full store accept appends that only delete rows.
	roomForDeletesFeatureLevel = 8
	// LabelsFeatureLevel added labels and State.CloseReason.
	LabelsFeatureLevel = 8
	// PurgeProgressFeatureLevel keeps the progress of each purge, and added AdvancePurge.HasLeftMembers.
	PurgeProgressFeatureLevel = 8
	// StoredFeatureLevel stores the level in the database, so that an older program names it instead of misreading the data.
	StoredFeatureLevel = 9
	// TailNotesFeatureLevel lets each replica note the tails of its streams for listings.
	TailNotesFeatureLevel = 9
	// roomForClosesFeatureLevel lets a full store accept a close that adds labels or a producer.
	roomForClosesFeatureLevel = 9
	// BlocksFeatureLevel added the blocks of folders.
	BlocksFeatureLevel = 9
	// StatedReasonFeatureLevel lets a command state why it closes its stream.
	StatedReasonFeatureLevel = 9
	// SealedFolderFeatureLevel added BlockFolder.Sealed.
	SealedFolderFeatureLevel = 10
	// CloseCauseFeatureLevel added ClosedByFailure and ClosedByExpiry.
	CloseCauseFeatureLevel = 10
	// PackedCreateFeatureLevel added the packed fields of a Create.
	PackedCreateFeatureLevel = 10
	// LateRoundsFeatureLevel lets a node repeat a purge by itself after a late write.
	LateRoundsFeatureLevel = 10
	// QueueFeatureLevel added the queue of the pending streams of a subscription, and more commands for its cursors.
	QueueFeatureLevel = 11
	// FetchFeatureLevel added consumer groups: leases for single streams, and cursors that count messages.
	FetchFeatureLevel = 12
	// MessageIDsFeatureLevel added the IDs of appends.
	MessageIDsFeatureLevel = 12
	// ConsumerPolicyFeatureLevel added crash counts, chosen retry delays, pauses, lease changes, and the count of lost data.
	ConsumerPolicyFeatureLevel = 13
	// steadyTrimsFeatureLevel keeps a due stream's place in the trim and compaction queues, and searches for expired
	// appends from the start of the stream.
	steadyTrimsFeatureLevel = 13
	// trimmedIDsFeatureLevel remembers the ID of a trimmed append for IDLifetimeMin.
	trimmedIDsFeatureLevel = 14
	// sharedTrimsFeatureLevel lets an age limit wait for a stream's turn; see decision.ageTrimTime.
	sharedTrimsFeatureLevel = 14
	// AliasPreconditionFeatureLevel accepts an alias as Precondition.Incarnation, so that clients can get Info.NewestIncarnation.
	AliasPreconditionFeatureLevel = 14
	// CloseWillFeatureLevel records whether a failed stream ends with the will of its writer.
	CloseWillFeatureLevel = 14
	// TimersFeatureLevel makes a chosen retry delay a wait, and added pattern lists, and rewinds and skips of a folder.
	TimersFeatureLevel = 14
	// BinaryLeasesFeatureLevel added the binary form of a fetch, its result and its worker.
	BinaryLeasesFeatureLevel = TimersFeatureLevel
	// AppendLifetimeFeatureLevel added Append.Lifetime.
	AppendLifetimeFeatureLevel = 14
	// TemporaryProducersFeatureLevel keeps temporary producers outside the streams, and forgets idle ones.
	TemporaryProducersFeatureLevel = 15
	// WaitReasonsFeatureLevel keeps the reason for which a handler has asked to wait.
	WaitReasonsFeatureLevel = 15
	// NameIndexFeatureLevel added the index of the streams that a subscription names beside its patterns.
	NameIndexFeatureLevel = 15
	// ShortStepsFeatureLevel shortened and counts the steps of a subscription, and spares idle streams the search for a time.
	ShortStepsFeatureLevel = 15
)

// ErrNewerLevel is wrapped by the error for an envelope above FeatureLevel.
var ErrNewerLevel = errors.New("written by a newer version of mainstem")

// ExtendedSubscriptionVersion is the first byte of each SubscriptionCommand that needs
// PositionsFeatureLevel.
const ExtendedSubscriptionVersion = 2

// QueueSubscriptionVersion is the first byte of each SubscriptionCommand that needs QueueFeatureLevel.
const QueueSubscriptionVersion = 3

// FetchSubscriptionVersion is the first byte of each SubscriptionCommand that needs FetchFeatureLevel.
const FetchSubscriptionVersion = 4

// PolicySubscriptionVersion is the first byte of each SubscriptionCommand that needs ConsumerPolicyFeatureLevel.
const PolicySubscriptionVersion = 5

// TimersSubscriptionVersion is the first byte of each SubscriptionCommand that needs TimersFeatureLevel.
const TimersSubscriptionVersion = 6

var subscriptionLevels = [256]byte{
	ExtendedSubscriptionVersion: PositionsFeatureLevel,
	QueueSubscriptionVersion:    QueueFeatureLevel,
	FetchSubscriptionVersion:    FetchFeatureLevel,
	PolicySubscriptionVersion:   ConsumerPolicyFeatureLevel,
	TimersSubscriptionVersion:   TimersFeatureLevel,
}

// RequiredFeatureLevel returns the feature level that a node needs to apply a command.
func RequiredFeatureLevel(c Command) byte {
	if PreconditionOf(c) != nil {
		return max(fieldsFeatureLevel(c), PreconditionsFeatureLevel)
	}
	return fieldsFeatureLevel(c)
}

// fieldsFeatureLevel is RequiredFeatureLevel for a command without its precondition.
func fieldsFeatureLevel(c Command) byte {
	switch c := c.(type) {
	case ContinueErase, Branch:
		return BoundsFeatureLevel
	case AdvancePurge:
		if c.HasLeftMembers {
			return PurgeProgressFeatureLevel
		}
		return PositionsFeatureLevel
	case ContinueNumbering, Purge:
		return PositionsFeatureLevel
	case ClearUnreadable:
		return ClearingFeatureLevel
	case Compact:
		return compactionFeatureLevel
	case RepairClock:
		return BoundsFeatureLevel
	case SubscriptionCommand:
		if len(c.Encoded) > 0 && subscriptionLevels[c.Encoded[0]] != 0 {
			return subscriptionLevels[c.Encoded[0]]
		}
	case TierCommand:
		return tierFeatureLevel
	case SetPolicy:
		return PositionsFeatureLevel
	case BlockFolder:
		if c.Sealed != "" {
			return SealedFolderFeatureLevel
		}
		return BlocksFeatureLevel
	case UnblockFolder:
		return BlocksFeatureLevel
	case AgeProducers, DropProducers:
		return TemporaryProducersFeatureLevel
	case SetLabels:
		return LabelsFeatureLevel
	case Create:
		if c.Body.Packed != nil || c.loaded().Packed != nil {
			return PackedCreateFeatureLevel
		}
		if c.CloseReason != NoCloseReason {
			return c.CloseReason.featureLevel()
		}
		if c.Labels != "" {
			return LabelsFeatureLevel
		}
		if c.Checkpoint != "" || c.Defaults != (Policy{}) || c.TTLAfterClose != 0 {
			return PositionsFeatureLevel
		}
		if c.Fork != nil && c.Fork.Loaded != nil {
			return tierFeatureLevel
		}
		if c.Compact {
			return compactionFeatureLevel
		}
		return flagsFeatureLevel(c.flags())
	case Append:
		if c.Lifetime != nil {
			return AppendLifetimeFeatureLevel
		}
		if len(c.IDs) > 0 {
			return MessageIDsFeatureLevel
		}
		if c.CloseReason != NoCloseReason {
			return c.CloseReason.featureLevel()
		}
		if c.Labels != "" {
			return LabelsFeatureLevel
		}
		return appendFeatureLevel(c.flags())
	case RenewLease, ExpireLease, Probe:
		return leaseFeatureLevel
	}
	return OldestFeatureLevel
}

// appendFeatureLevel is flagsFeatureLevel for an Append, which gives some flags of Create another meaning.
func appendFeatureLevel(flags byte) byte {
	if flags&(flagCheckpoint|flagCreate|flagPacked) != 0 {
		return PositionsFeatureLevel
	}
	return flagsFeatureLevel(flags)
}

// flagsFeatureLevel returns the feature level that the flags of an encoded command require.
func flagsFeatureLevel(flags byte) byte {
	if flags&flagLease != 0 {
		return leaseFeatureLevel
	}
	return OldestFeatureLevel
}

// EnvelopeFeatureLevel returns the feature level of an envelope: the highest level that its commands
// require, or the level that SetFeatureLevel has set.
func EnvelopeFeatureLevel(envelope []byte) byte { return envelope[0] }

// RaiseFeatureLevel raises the feature level of an envelope, if it is lower than level.
func RaiseFeatureLevel(envelope []byte, level byte) { envelope[0] = max(envelope[0], level) }

// SetFeatureLevel raises the feature level of each envelope in a log entry to the level that all
// members support. Replicas with different versions can therefore start to store data in a new format
// at the same entry.
func SetFeatureLevel(entry []byte, level byte) error {
	return forEachEnvelope(entry, func(envelope []byte) {
		RaiseFeatureLevel(envelope, min(level, FeatureLevel))
	})
}
