package mutants

var leaseMutants = []mutant{
	{
		name:   "expiry ignores the fencing token",
		breaks: "a dead worker's expiry ends the lease that another worker has since got",
		edits:  []edit{{"stream/subs/deadlines.go", "l.Hold == Leased && l.Lease == lease.Token {", "l.Hold == Leased && (l.Lease == lease.Token || true) {"}},
		caught: []catcher{inUnit("httpapi", "TestFetchExpiresOnlyTheLeasesThatTheWorkerStillHas")},
	},
	{
		name:   "expiry ends a revocation",
		breaks: "a rewound stream is leased while its cancelled handler can still run",
		edits:  []edit{{"stream/subs/deadlines.go", "l.Hold == Leased && l.Lease == lease.Token {", "(l.Hold == Leased || true) && l.Lease == lease.Token {"}},
		caught: []catcher{inUnit("httpapi", "TestFetchExpiresOnlyTheLeasesThatTheWorkerStillHas")},
	},
	{
		name:   "ack of another worker accepted",
		breaks: "a worker moves the cursor of a stream that it does not hold",
		edits:  []edit{{"stream/subs/decide_settle.go", "l.Hold == Leased && !isOwn:", "l.Hold == Leased && !isOwn && false:"}},
		caught: []catcher{inUnit("httpapi", "TestFetchIgnoresAnAckForTheLeaseOfAnotherWorker")},
	},
	{
		name:   "late ack during a claim",
		breaks: "a cursor moves while the worker of a raw wake reads the stream",
		edits:  []edit{{"stream/subs/decide_settle.go", "&& s.Phase != Claimed:", "&& (s.Phase != Claimed || true):"}},
		caught: []catcher{inUnit("httpapi", "TestFetchIgnoresALateAckDuringAClaim")},
	},
	{
		name:   "close added to an old lease",
		breaks: "a worker acknowledges a close that it has not seen",
		edits:  []edit{{"stream/subs/decide_fetch.go", "if l.Lease > d.view.LastAllocated() {", "if l.Lease > d.view.LastAllocated() || true {"}},
		caught: []catcher{inUnit("httpapi", "TestFetchKeepsACloseThatADelayedResponseLacks")},
	},
	{
		name:   "ack translated by a stale replica",
		breaks: "an index is resolved in an earlier stream with the same name",
		edits:  []edit{{"httpapi/subscriptions/fetch_request.go", "ack.Lease > sub.Group.Version", "ack.Lease > sub.Group.Version && false"}},
		caught: []catcher{inUnit("httpapi", "TestFetchAtANodeThatStillHasAnEarlierStream")},
	},
	{
		name:   "short search for a culprit",
		breaks: "a culprit deep in a stream is not found",
		edits:  []edit{{"stream/subs/crash.go", "if w.Expiries > 1 {", "if w.Expiries > 1 && false {"}},
		caught: []catcher{inUnit("httpapi", "TestFetchSearchesFurtherAfterARepeatedExpiry")},
	},
}

func inIncident(scene string) catcher { return inUnit("httpapi", "TestConsumerIncidents/^"+scene) }

// policyMutants remove the rules of the failure policy one by one. A rule that no incident needs must leave the product.
var policyMutants = []mutant{
	{
		name:   "errors count as crashes",
		breaks: "an outage dead-letters valid messages",
		edits:  []edit{{"stream/subs/work.go", "\t\tl.Errors++\n", "\t\tl.Crashes++\n"}},
		caught: []catcher{inIncident("database_outage")},
	},
	{
		name:   "takeovers go last",
		breaks: "a killed worker's streams wait for the whole backlog",
		edits:  []edit{{"stream/subs/work.go", "if pause > 0 || d.isLevel12() {", "if pause > 0 || d.isLevel12() || true {"}},
		caught: []catcher{inIncident("kill_before_a_long_queue")},
	},
	{
		name:   "no turn after a takeover",
		breaks: "each single lease waits for the whole backlog",
		edits:  []edit{{"stream/subs/crash.go", "\t\tif hasMoved {", "\t\tif hasMoved && false {"}},
		caught: []catcher{inIncident("kill_during_a_backlog")},
	},
	{
		name:   "single leases outlast the turn",
		breaks: "a killed worker's streams crawl",
		edits:  []edit{{"stream/subs/crash.go", "case l.Expiries == 1:", "case l.Expiries == 1 && false:"}},
		caught: []catcher{inIncident("kill_during_a_backlog")},
	},
	{
		name:   "no single leases",
		breaks: "a crash counts against the first message of a batch",
		edits:  []edit{{"stream/subs/decide_fetch.go", "IsSingle: l.Singles > 0,", "IsSingle: l.Singles > 0 && false,"}},
		caught: []catcher{inIncident("crash_loop")},
	},
	{
		name:   "suspects share a worker",
		breaks: "valid messages are dead-lettered with the one that kills their worker",
		edits:  []edit{{"stream/subs/crash.go", "f.Crashes > 0 && f.Expiries > 1", "f.Crashes > 0 && f.Expiries > 1 && false"}},
		caught: []catcher{inIncident("crash_loop")},
	},
	{
		name:   "culprit does not back off",
		breaks: "a message that kills its worker keeps the other suspects waiting",
		edits:  []edit{{"stream/subs/crash.go", "if w.Crashes <= innocentCrashes {", "if w.Crashes <= innocentCrashes || true {"}},
		caught: []catcher{inIncident("endless_crash_loop")},
	},
	{
		name:   "passed suspects go last",
		breaks: "after two kills, a worker's streams wait for the whole backlog",
		edits:  []edit{{"stream/subs/crash.go", "i < firstSuspectsMax {", "i < firstSuspectsMax && false {"}},
		caught: []catcher{inIncident("two_kills")},
	},
	{
		name:   "failing worker does not yield",
		breaks: "a broken worker uses up the attempts of most messages",
		edits:  []edit{{"stream/subs/group.go", "case !w.mustYield(s) ||", "case !w.mustYield(s) || true ||"}},
		caught: []catcher{inIncident("worker_that_fails_at_once")},
	},
	{
		name:   "failing workers yield to each other",
		breaks: "all workers are throttled after an outage",
		edits:  []edit{{"stream/subs/group.go", "others.Workers == others.FailingWorkers:", "others.Workers == others.FailingWorkers && false:"}},
		caught: []catcher{inIncident("many_bad_streams")},
	},
	{
		name:   "one job stays with a broken worker",
		breaks: "a healthy worker never gets the message",
		edits:  []edit{{"stream/subs/streak.go", "|| k.Failures >= failuresMax &&", "|| false && k.Failures >= failuresMax &&"}},
		caught: []catcher{inIncident("worker_that_always_asks_first")},
	},
	{
		name:   "retries count against the worker",
		breaks: "one bad message marks a healthy worker as failing",
		edits:  []edit{{"stream/subs/streak.go", "case slices.Contains(w.FailedStreams, name):", "case slices.Contains(w.FailedStreams, name) && false:"}},
		caught: []catcher{inIncident("bad_message")},
	},
	{
		name:   "broken exclusive worker is not drained",
		breaks: "a standby never takes over",
		edits:  []edit{{"stream/subs/streak.go", "case w.IsExclusive &&", "case w.IsExclusive && false &&"}},
		caught: []catcher{inIncident("worker_that_fails_slowly")},
	},
	{
		name:   "failing worker gets all leftovers",
		breaks: "a broken worker uses up the attempts of a backlog",
		edits:  []edit{{"stream/subs/streak.go", "case s.Group.Busy == 0:", "case s.Group.Busy == 0 || true:"}},
		caught: []catcher{inIncident("worker_that_fails_at_once")},
	},
	{
		name:   "failing worker yields to a dead one",
		breaks: "after a deploy, a few bad streams delay all others",
		edits:  []edit{{"stream/subs/streak.go", "case s.Group.Busy == 0:", "case s.Group.Busy == 0 && false:"}},
		caught: []catcher{inIncident("failures_after_a_deploy")},
	},
	{
		name:   "failures beside an older call count",
		breaks: "an exclusive worker yields to a standby that cannot take over",
		edits:  []edit{{"stream/subs/decide_settle.go", "|| a.Token < oldestKept)", "|| a.Token < oldestKept || true)"}},
		caught: []catcher{inIncident("many_bad_streams")},
	},
	{
		name:   "chosen delays count against the worker",
		breaks: "a rate limit marks all workers as failing",
		edits:  []edit{{"stream/subs/decide_settle.go", "a.RetryAfter == 0 &&", "(a.RetryAfter == 0 || true) &&"}},
		caught: []catcher{inIncident("rate_limit")},
	},
	{
		name:   "no share for idle workers",
		breaks: "one worker keeps all streams while the others are idle",
		edits:  []edit{{"httpapi/subscriptions/fetch.go", "if idle <= 0 {", "if idle <= 0 || true {"}},
		caught: []catcher{inIncident("CPU-bound_handlers")},
	},
	{
		name:   "no head start for idle workers",
		breaks: "a worker on the leader takes back each stream that it has left to the idle ones",
		edits:  []edit{{"httpapi/subscriptions/fetch.go", "return headStart", "return 0"}},
		caught: []catcher{inUnit("httpapi", "TestFetchGivesIdleWorkersAHeadStart")},
	},
	{
		name:   "no head start in the first command of a request",
		breaks: "a worker takes back a released stream with its next request",
		edits:  []edit{{"httpapi/subscriptions/fetch.go", "f.propose(wait > 0 && len(f.cmd.Acks) > 0)", "f.propose(false)"}},
		caught: []catcher{inUnit("httpapi", "TestFetchGivesAHeadStartAfterASeparateRelease")},
	},
}
