// @ts-check
// The banner of a stream that shows at which message a subscription fails, and how to skip that message.
import { activeOrigin, session } from "./api.js"
import { button, h, snippet } from "./dom.js"
import { count, quote } from "./format.js"
import { inline } from "./prose.js"
import { problemsOf, subscriptionLink } from "./subscription.js"

/**
 * findFailure returns the failing cursor of a subscription in a stream. A stream without indexes has only an offset.
 * @param {Subscription} subscription @param {string} name @returns {Failure | undefined}
 */
export function findFailure({ stuck = [], streams }, name) {
  const failure = stuck.find((s) => s.stream === name && s.attempts), cursor = streams.find((s) => s.path === name)
  if (failure?.index !== undefined) return { ...failure, position: `index:${failure.index}` }
  // If only the cursor has an index, a trim has removed the failing message.
  if (failure && cursor?.index === undefined) return { ...failure, position: cursor?.acked_offset }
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
  if (!failure && failing > stuck.filter((s) => s.attempts).length) {
    return h("p.banner.warning", link, ` has failed attempts in ${count(failing, "stream")}. The server has details only for some others.`)
  }
  if (!failure) return h("p.banner.ok", link, " is not failing on this stream.")
  const message = failure.index === undefined ? "its next message" : `message ${failure.index}`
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
