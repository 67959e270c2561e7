// Package subs implements the rules of subscriptions (§6 and §7 of the Durable Streams protocol) as
// values and pure functions.
//
// A subscription is a durable position in one or more streams. A link connects it to one stream and
// stores its cursor: the offset up to which a worker has processed the stream. A link is pending
// while the stream has data after the cursor; [WakeOn] can add or substitute its close. Pending links wait in a [Queue].
// If a subscription has pending links and no worker, the leader starts a wake. The number of the wake is
// its generation. A webhook subscription sends the wake to a URL. A pull-wake subscription appends it
// to a stream, from which a worker claims it. The worker holds a lease, acknowledges cursors, and ends
// the wake:
//
//	webhook:    idle --StartWake--> sending --Delivered or callback--> accepted --done, lease expires--> idle
//	                                 |    ^
//	                    DeliveryFailed    RetryDelivery
//	                                 v    |
//	                                retrying
//
//	pull-wake:  idle --StartWake--> announced --Claim--> claimed --done, Release, lease expires--> idle
//
// A worker can use [Fetch] instead of wakes. It then gets a lease for each stream, and its [Work] in a link counts messages:
//
//	queued --Fetch--> leased --acknowledged--> queued, or no longer pending
//	                  leased --failed, expired--> backing off --deadline--> queued
//	                  leased --chosen delay--> waiting, and not pending --deadline--> queued
//	                  leased --Skip, Rewind--> revoked --acknowledged, deadline--> queued
//
// [Decide] executes a command about subscriptions. [DecideStreamUpdate] updates the subscriptions
// of a stream after a command has changed it. Package fsm stores the resulting [Change].
//
// The package uses no clock, disk, network, random numbers, logger or goroutines. Log times, wake
// IDs, keys and jitter are part of the commands. Replicas that execute the same commands therefore
// store the same bytes.
package subs
