// All waits of the package follow from these rules. Most only limit how long something waits. Some also end the
// priority of a slow writer, and can thus decide an order; docs/design/javascript.md lists them. The times of protocols,
// such as the validity of a ticket, and the few milliseconds in which appends are batched are with their code.

/**
 * Messages for which no user waits are collected for this time. Other readers are behind by half of it on average, and
 * a crash can lose all of it.
 */
export const tickMs = 200

/** Work that is ready to run gets this time, such as the reaction of a framework to an abort. */
export const momentMs = 250

/**
 * A state that sends no signal is checked at this interval, such as a dead writer. A user who has the whole answer waits
 * this long for the store.
 */
export const beatMs = 1000

/** A caller goes on without something that it wants but does not need, after it has hung for this time. */
export const patienceMs = 5000

/** A node responds to a write within 10 s, and sends a comment in SSE every 15 s. So do the adapters. */
export const silenceMs = 15_000

/** The package outlasts an outage of this length, and gives the callbacks of an application as long. */
export const outageMs = 60_000

/** Returns the pause before a repetition. It doubles with each attempt, up to a beat. */
export function backoffMs(attempt: number): number {
  return Math.min(25 * 2 ** attempt, beatMs)
}
