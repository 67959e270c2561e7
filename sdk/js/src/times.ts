// The times of all timers of the package. Most only limit how long something waits. Some also end the priority of a
// slow writer, and can thus decide an order; docs/design/javascript.md lists them. The defaults of options, and the
// TTLs that the nodes enforce, are with their code.
//
// Tests replace these values through test/times.ts. So read a time when you use it, and never copy it into a constant.
// There are several objects, so that the bundle for a browser has only those that it needs.

/** The general rules, and the times of requests and reads. */
export const times = {
  /** Work that is ready to run gets this time, such as the reaction of a framework to an abort. */
  momentMs: 250,
  /** A state that sends no signal is checked at this interval, such as a dead writer. */
  beatMs: 1000,
  /** A caller goes on without something that it wants but does not need, after it has hung for this time. */
  patienceMs: 5000,
  /** A node responds to a write within 10 s, and sends a comment in SSE every 15 s. So do the adapters. */
  silenceMs: 15_000,
  /** A live read can be silent for this time. A node ends a long-poll after 30 s. */
  liveSilenceMs: 45_000,
  /** The package outlasts an outage of this length, and gives the callbacks of an application as long. */
  outageMs: 60_000,
  /** A tab shows no error while its server is unreachable for this time, because a deploy can take as long. */
  deployMs: 10_000,
  /** A client without any response gives up after this time, because a wrong URL is more probable than an outage. */
  contactMs: 2000,
  /**
   * A token function that fails, hangs or returns refused tokens gets this time before the client gives up or asks
   * again.
   */
  tokenMs: 5000,
  /** The pause before the first repetition. */
  backoffMs: 25,
  /** A longer `Retry-After` would use up much of the time for repetitions. */
  retryAfterMsMax: 10_000,

  /** A tab often starts several reads at once. Those within this time cause one new shared request. */
  gatherMs: 20,
  /** A shared response lasts at least this long, so that frequent changes cannot keep it from delivering. */
  responseMsMin: 200,
  /**
   * A new request starts each part again. This time for each part bounds the work of the node, and lets the last one
   * start.
   */
  partMs: 2,
  /** A ticket of a read is valid for a minute. The second half leaves time to renew those of all parts. */
  renewMs: 30_000,
  /** A read that cannot share polls for this long before its next attempt. */
  refusedMs: 30_000,
  /** The shortest time between two polls of a read. */
  pollMs: 500,
  /** The shortest time between two polls of a tab. */
  pollGapMs: 20,
}

/** The times of writes. */
export const writeTimes = {
  /**
   * Messages for which no user waits are collected for this time. Other readers are behind by half of it on average,
   * and a crash can lose all of it.
   */
  tickMs: 200,
  /** The shortest time between two shared requests. An append waits for half of it on average. */
  gapMs: 12,
  /** A caller that awaits each write sends the next one within this time. A wait would limit its rate. */
  followMs: 3,
  /** A ticket of an append is valid for 10 s. */
  ticketMs: 8000,
  /** The nodes remember a temporary producer for 15 minutes. The rest is for a slow request and for their clocks. */
  doubtMs: 300_000,
  /** A request that was on its way during an erase has usually arrived after this time. */
  inFlightMs: 500,
}

/** The times of consumers. */
export const consumerTimes = {
  /** Running handlers get this time to finish before a fetch, so that one request acknowledges them all. */
  lingerMs: 3,
  /** A shared worker gives a stream back after this time, so that a new worker can get it. */
  sliceMs: 5000,
  /** An idle fetch waits this long for work, which is below the idle timeout of common proxies. */
  waitMs: 20_000,
  /** The token of a wake is valid for a day, so a consumer that is always busy ends its wake after this time. */
  wakeMsMax: 12 * 3_600_000,
}

/** The times of the adapters. */
export const answerTimes = {
  /** One Ctrl-C can arrive twice within this time: from the terminal, and forwarded by npm. */
  duplicateSignalMs: 500,
  /** A stopped answer gets this time to close its own stream, because it has the last tokens. */
  closeMs: 250,
  /** A stopped source can be silent for this time before it is cancelled, because it can be running `onAbort`. */
  cancelMs: 5000,
  /** A tool that goes on after a stop gets this time for its result. The next answer waits for it, and a beat more. */
  resultMs: 5000,
  /** A user who has the whole answer waits this long for the store, so that the next request finds the answer ended. */
  storeWaitMs: 1000,
  /** A request for an answer can reach another server this long before the answer reaches the store. */
  arrivalMs: 1000,
  /** A request waits longer for an answer that is known to exist. */
  expectedMs: 5000,
  /** The writer of an unfinished change counts as dead if its log does not grow for this time. */
  stallMs: 1000,
  /** During an outage, an answer waits for the one before it, until that one has given up. */
  orderMs: 90_000,
  /**
   * A queued user message waits this long for each earlier one, whose server can have died. It then answers them
   * together.
   */
  precedenceMs: 2000,
  /** A server alone takes all waiting runs within about a quarter of this time, so that others can get a share. */
  spreadMs: 8000,
  /** A server checks a run without a server at least this often. A suspect below its limit waits as long for others. */
  backlogMs: 60_000,
  /** The tab that has asked gets this time to claim a call, because a tool can depend on its device. */
  claimMs: 2000,
  /** The next preliminary result of a call waits this long for each KiB of those before it. */
  previewMsPerKiB: 64,
  /** A claim is valid for 15 s, so it outlasts one lost renewal. */
  claimRenewMs: 5000,
  /** A stream without its own TTL can have one from a rule. A run renews its streams as if they had this one. */
  ruleTtlMs: 30_000,
  /** Without labels, a log counts as an import if it has not grown later than this after its creation. */
  importMs: 5000,
}

/** Returns the pause before a repetition. It doubles with each attempt, up to a beat. */
export function backoffMs(attempt: number): number {
  return Math.min(times.backoffMs * 2 ** attempt, times.beatMs)
}
