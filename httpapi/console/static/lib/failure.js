// @ts-check
// The banner of a stream that shows at which message a subscription fails or waits, and how to skip that message.
import { activeOrigin, session } from "./api.js"
import { button, h, snippet } from "./dom.js"
import { count, quote, relative } from "./format.js"
import { inline } from "./prose.js"
import { getSubscription, problemsOf, subscriptionLink } from "./subscription.js"

// The server describes up to STUCK_MAX failing streams, and as many deferred ones.
const STUCK_MAX = 100, CURSORS_MAX = 1000

/**
 * findFailure returns a subscription, and its cursor in a stream if that is failing or deferred. It loads cursors only for a
 * failure without an index.
 * @param {string} id @param {string} name @returns {Promise<{subscription: Subscription, failure?: Failure}>}
 */
export async function findFailure(id, name) {
  const folder = /^[^/].*\//.exec(name)?.[0]
  /** @type {Subscription} */
  const subscription = await getSubscription(id, 0, folder)
  const isThis = (/** @type {Failure} */ s) => s.stream === name
  const waiting = subscription.deferred?.find(isThis)
  const failure = waiting ? { ...waiting, isDeferred: true } : subscription.stuck?.find((s) => isThis(s) && s.attempts)
  if (!failure) return { subscription }
  if (failure.index !== undefined) return { subscription, failure: { ...failure, position: `index:${failure.index}` } }
  /** @type {Subscription} */
  const { streams } = await getSubscription(id, CURSORS_MAX, folder), cursor = streams.find((s) => s.path === name)
  // If only the cursor has an index, a trim has removed the failing message. A stream without indexes has only an offset.
  return cursor?.index === undefined ? { subscription, failure: { ...failure, position: cursor?.acked_offset } } : { subscription }
}

// With an index, the command skips nothing else if it runs twice, or after the handler has succeeded.
/** @type {(id: string, failure: Failure) => string} */
const skipCommand = (id, { stream, index }) => ["mainstem subscription skip",
  index !== undefined && `--offset index:${index + 1}`, `--url ${quote(activeOrigin + session.base_path)}`,
  session.auth_required && '--token "$ADMIN_TOKEN"', [id, stream].some((word) => word.startsWith("-")) && "--",
  quote(id), quote(stream)].filter(Boolean).join(" ")

/** @param {Subscription} subscription @param {Failure | undefined} failure @param {Function} seek */
export function failureBanner(subscription, failure, seek) {
  const link = subscriptionLink(subscription), { failing_streams: failing = 0, stuck = [] } = subscription
  if (!failure && stuck.filter((s) => s.attempts).length >= STUCK_MAX) {
    return h("p.banner.warning", link, ` has failed attempts in ${count(failing, "stream")}. The server has details only for some others.`)
  }
  if (!failure) return h("p.banner.ok", link, " is not failing on this stream.")
  const message = failure.index === undefined ? "its next message" : `message ${failure.index}`
  if (failure.isDeferred) {
    return h("div.banner.warning.stack.failure", h("p", h("strong", link, ` has deferred ${message}.`), " It is due ", relative(failure.retry_at), "."),
      failure.error && h("pre", failure.error))
  }
  const haveWorkersDied = failure.cause === "workers_died"
  const summary = haveWorkersDied ? [`${count(failure.crashes, "worker")} of `, link, ` died while handling ${message}.`]
    : [link, ` is failing on ${message}, after ${count(failure.attempts, "attempt")}.`]
  const advice = haveWorkersDied ? h("p", inline(problemsOf(subscription).find((p) => p.kind === failure.cause)?.fix ?? ""))
    : [h("p", "Deploy a fix, or skip the message. It then stays in the stream, but this subscription does not handle it."),
      snippet(skipCommand(subscription.id, failure))]
  return h("div.banner.warning.stack.failure",
    h("p.row", h("strong.grow", summary), failure.position && button("Show it", () => seek(failure.position), "plain", `at ${failure.position}`)),
    failure.error && h("pre", failure.error), advice)
}
