package subs

import (
	"time"

	"mainstem/stream"
)

// Command is a requested change of subscriptions in the form that is written to the Raft log.
// The comment of each command states a bound for its work; see stream.Command for the units.
type Command interface{ kind() commandKind }

// Create creates a subscription, or confirms that it exists with the same configuration (§6.2).
//
// Bound: one subscription, and StreamsMax links with the states of their streams. For Quota.PerStream,
// it counts the links of each stream that is not cached.
type Create struct {
	ID      ID
	Config  Config // the result of Config.Normalise
	BaseURL string // base URL of the streams that the client used
	Owner   string `json:",omitempty"` // the client, for Quota.PerClient
	Quota   Quota  `json:",omitzero"`
	// FromStart makes the data of the existing streams pending. It is not part of the configuration.
	FromStart bool `json:",omitempty"`
	// RequiresSubscribe is not part of the configuration either; see Subscription.
	RequiresSubscribe bool `json:",omitempty"`
}

// SetWebhook changes the URL of a webhook.
//
// Bound: one subscription.
type SetWebhook struct {
	ID  ID
	URL string
}

// Quota limits the number of subscriptions; 0 means no limit. It is part of the commands, so that
// all replicas use the same limits.
type Quota struct {
	PerClient int `json:",omitempty"` // subscriptions of one owner
	PerStream int `json:",omitempty"` // subscriptions that are linked to one stream, or have the same pattern
}

// Delete deletes a subscription (§6.3).
//
// Bound: one subscription. Continue removes its links.
type Delete struct{ ID ID }

// AddStreams adds explicit links (§6.4).
//
// Bound: that of Create.
type AddStreams struct {
	ID      ID
	Streams []stream.Name
	Quota   Quota `json:",omitzero"`
}

// RemoveStream removes an explicit link (§6.4).
//
// Bound: one subscription, one link and one state.
type RemoveStream struct {
	ID     ID
	Stream stream.Name
}

// Claim requests the lease of a pull-wake subscription (§7.2).
//
// Bound: that of StartWake.
type Claim struct {
	ID     ID
	Worker string
	WakeID string // ID of the new wake, if none is in flight
}

// Cursor acknowledges that a worker has processed a stream up to an offset.
type Cursor struct {
	Stream stream.Name
	Offset stream.Offset
	Closed bool `json:",omitempty"` // the worker has seen the close; only if the subscription wakes on it
}

// Ack moves cursors. It also extends the lease, or ends the wake (§7.1, §7.2).
//
// Bound: one subscription, and StreamsMax links with the states of their streams, and the first entry of the queue.
// It reads the record before each cursor, but no record twice.
type Ack struct {
	Number          uint64
	Endpoint        Kind   `json:",omitempty"` // the kind whose endpoint was called; 0 for WebhookResponse
	Token           uint64 `json:",omitempty"` // the generation in the client's token
	Generation      uint64
	WakeID          string
	Acks            []Cursor `json:",omitempty"`
	Done            bool     `json:",omitempty"`
	WebhookResponse bool     `json:",omitempty"` // sent in the response of a webhook; invalid cursors are ignored
	Lenient         bool     `json:",omitempty"` // only in old log entries: the cursors have the rules of a WebhookResponse
}

// Release ends a claim before its lease expires (§7.2).
//
// Bound: one subscription.
type Release struct {
	Number     uint64
	Token      uint64
	Generation uint64
	WakeID     string
}

// StartWake starts a wake if the subscription has pending links and no wake in flight.
//
// Bound: one subscription and the stream.Append of an event. It moves up to StreamsMax links in the queue, and reads
// as many further entries. Without a queue, it reads pendingSearchMax times streamsPerCommand streams instead.
// Each stream counts with its state and up to ImmediateUpdatesMax+2 links.
type StartWake struct {
	Number uint64
	WakeID string
	Jitter int `json:",omitempty"` // as in DeliveryFailed, if the wake stream accepts no event
}

// RetryDelivery is proposed before a failed delivery of a webhook is repeated.
//
// Bound: that of StartWake.
type RetryDelivery struct {
	Number     uint64
	Generation uint64
	WakeID     string
}

// Delivered reports that a webhook accepted a wake and has not finished it.
//
// Bound: one subscription.
type Delivered struct {
	Number     uint64
	Generation uint64
	WakeID     string
}

// DeliveryFailed reports that a delivery to a webhook failed.
//
// Bound: one subscription.
type DeliveryFailed struct {
	Number     uint64
	Generation uint64
	WakeID     string
	Jitter     int `json:",omitempty"` // change of the retry delay in thousandths
}

// ExpireLease ends a lease if its time has passed.
//
// Bound: one subscription.
type ExpireLease struct {
	Number     uint64
	Generation uint64
	Jitter     int `json:",omitempty"` // change of the retry delay in thousandths
}

// Continue processes a limited number of streams of a subscription that is being created or
// deleted, whose patterns have changed, whose queue is Filling or Rewinding, or whose NameIndex is filling.
//
// Bound: one subscription, and decision.stepSize streams, each with its state and up to
// ImmediateUpdatesMax+2 links. A rewind to a time adds the last record of each stream, and a binary search in those
// with later appends.
type Continue struct{ Number uint64 }

// PutKey adds a signing key. If there is an active key, the command changes nothing unless Rotate
// is set.
//
// Bound: one value with KeysMax keys.
type PutKey struct {
	Key    Key
	Rotate bool `json:",omitempty"`
}

// commandKind is the second byte of an encoded command. Only add kinds at the end.
type commandKind uint8

const (
	_ commandKind = iota
	kindCreate
	kindDelete
	kindAddStreams
	kindRemoveStream
	kindClaim
	kindAck
	kindRelease
	kindStartWake
	kindRetryDelivery
	kindDelivered
	kindDeliveryFailed
	kindExpireLease
	kindContinue
	kindPutKey
	kindUpdateSubscriptions
	kindRewind
	kindRewindAll
	kindSkip
	kindSetWebhook
	kindFetch
	kindRunDeadlines
	kindSetPaused
	kindSetLease
	kindSetPatterns
	kindBinaryFetch
)

func (Create) kind() commandKind              { return kindCreate }
func (Delete) kind() commandKind              { return kindDelete }
func (AddStreams) kind() commandKind          { return kindAddStreams }
func (RemoveStream) kind() commandKind        { return kindRemoveStream }
func (Claim) kind() commandKind               { return kindClaim }
func (Ack) kind() commandKind                 { return kindAck }
func (Release) kind() commandKind             { return kindRelease }
func (StartWake) kind() commandKind           { return kindStartWake }
func (RetryDelivery) kind() commandKind       { return kindRetryDelivery }
func (Delivered) kind() commandKind           { return kindDelivered }
func (DeliveryFailed) kind() commandKind      { return kindDeliveryFailed }
func (ExpireLease) kind() commandKind         { return kindExpireLease }
func (Continue) kind() commandKind            { return kindContinue }
func (PutKey) kind() commandKind              { return kindPutKey }
func (UpdateSubscriptions) kind() commandKind { return kindUpdateSubscriptions }
func (Rewind) kind() commandKind              { return kindRewind }
func (RewindAll) kind() commandKind           { return kindRewindAll }
func (Skip) kind() commandKind                { return kindSkip }
func (SetWebhook) kind() commandKind          { return kindSetWebhook }
func (RunDeadlines) kind() commandKind        { return kindRunDeadlines }
func (SetPaused) kind() commandKind           { return kindSetPaused }
func (SetLease) kind() commandKind            { return kindSetLease }
func (SetPatterns) kind() commandKind         { return kindSetPatterns }

func (c Fetch) kind() commandKind {
	if c.IsBinary {
		return kindBinaryFetch
	}
	return kindFetch
}

// Outcome is the result of a command that was executed.
type Outcome struct {
	Number      uint64 `json:",omitempty"`
	Generation  uint64 `json:",omitempty"`
	WakeID      string `json:",omitempty"`
	Created     bool   `json:",omitempty"` // the command created the subscription or the key
	WakeStarted bool   `json:",omitempty"` // a wake was started, or its delivery may be repeated
	Pending     bool   `json:",omitempty"` // the subscription has pending links, so another wake or Fetch follows
	More        bool   `json:",omitempty"` // another Continue or UpdateSubscriptions is necessary
	Kid         string `json:",omitempty"` // ID of the active signing key

	// The outcome of a Fetch.
	Grants      []Grant       `json:",omitempty"`
	Revoked     []uint64      `json:",omitempty"` // the tokens of kept leases that have ended
	Version     uint64        `json:",omitempty"` // of the Group
	Revocations uint64        `json:",omitempty"` // of the Group
	IsPaused    bool          `json:",omitempty"`
	LeaseTTL    time.Duration `json:",omitempty"` // 0 unless SetLease has changed it
}

// Result is either an Outcome or a Rejection.
type Result struct {
	Outcome   Outcome
	Rejection *Rejection `json:",omitempty"`
}
