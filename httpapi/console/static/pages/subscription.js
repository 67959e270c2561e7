import { badge, card, empty, facts, h, heading, refill, streamLink, table } from "../lib/dom.js"
import { count, duration, number, relative } from "../lib/format.js"
import { inline } from "../lib/prose.js"
import { getSubscription, kindOf, patternsOf, pauseButton, problemsOf, subscriptionState, timersOf } from "../lib/subscription.js"

const STREAMS_SHOWN = 100

function problemBanner(s) {
  const problems = problemsOf(s), isDown = problems.some((p) => p.severity === "critical")
  return problems.length > 0 && h(`div.banner.${isDown ? "critical" : "warning"}`,
    problems.map((p) => h("p", h("strong", p.text), " ", inline(p.fix))),
    h("p", h("a", { href: "/docs/runbooks/Consumers.md", target: "_blank" }, "Runbook")))
}

const workerState = (w) => w.absent ? badge("Absent", "warning") : w.stopping ? badge("Stopping")
  : w.failing ? badge("Failing", "warning") : w.streams ? badge("Busy", "ok") : badge("Idle")

// The server sorts the workers by name, which keeps those of a host together.
const workerTable = ({ workers }) => workers ? table("Workers", workers, {
  Host: (w) => h("p", w.worker.split("/")[0]),
  Worker: (w) => h("p", w.worker),
  State: workerState,
  Streams: (w) => number(w.streams),
  "Last active": (w) => relative(w.active_at),
}) : empty("No workers", "Workers appear here when they fetch messages.")

// A pending stream whose lag is unknown comes after the lagging streams. Timers follow, and then the finished streams.
const urgency = (s) => s.retry_at ? 0.5 : (s.lag ?? 0) + (s.pending ? 1 : 0)

// streamRows puts the stuck streams first, and orders the others by their lag or their due time.
function streamRows({ stuck = [], streams }) {
  const names = new Set(stuck.map((s) => s.stream))
  return [...stuck.map((s) => ({ ...s, path: s.stream, pending: true })),
    ...streams.filter((s) => !names.has(s.path)).sort((a, b) => urgency(b) - urgency(a) || a.retry_at - b.retry_at)]
}

function streamState(s) {
  if (s.worker) return [h("p", "Running on ", s.worker), h("small", "began ", relative(s.running_since))]
  if (s.retry_at) return [s.attempts ? "Retry " : "Waiting, due ", relative(s.retry_at)]
  if (s.attempts) return "Waiting for a worker"
  if (s.pending) return "Pending"
  if (s.lag === undefined) return h("p", "At ", h("code", s.acked_offset)) // The stream has no indexes, or the node is older.
  return s.lag > 0 ? "Waiting for the close" : "Up to date"
}

function failures(s) {
  if (s.cause === "workers_died") return `${count(s.crashes, "worker")} died`
  if (s.attempts) return [number(s.attempts), s.crashes && h("small", ` (${number(s.crashes)} crashed)`)]
}

function streamTable(subscription) {
  const all = streamRows(subscription), rows = all.slice(0, STREAMS_SHOWN), hasFailures = rows.some((s) => s.attempts)
  if (!all.length) {
    return empty("No streams", "Matching streams appear here once they have data. Above 10,000 streams, only those with a backlog do.")
  }
  const more = Math.max(all.length, (subscription.pending_streams ?? 0) + (subscription.waiting_streams ?? 0)) - rows.length
  return [table("Streams", rows, {
    Stream: (s) => h("p", streamLink(s.path, undefined, s.attempts && { subscription: subscription.id })),
    Position: (s) => s.index?.toString(),
    Lag: (s) => s.lag === undefined ? undefined : count(s.lag, "message"),
    State: streamState,
    Failures: hasFailures && failures,
    "Last error": hasFailures && ((s) => s.error && h("p", s.error)),
  }), h("p.bar.muted", more > 0 && `And ${count(more, "more stream")}. `, "The position is the index of the next message to handle.")]
}

export default async function subscription({ place, poll }) {
  const id = decodeURIComponent(place.argument), content = h("div.stack.current"), actions = h("div.row.current")
  const update = async () => {
    const s = await getSubscription(id), pending = s.pending_streams ?? s.streams.filter((l) => l.pending).length
    refill(actions, pauseButton(s, update))
    refill(content, h("div.stack", problemBanner(s)), card("Status", facts({
      State: subscriptionState(s), Backlog: pending ? count(pending, "stream") : "None", Timers: timersOf(s), Type: kindOf(s),
      [s.patterns ? "Patterns" : "Pattern"]: patternsOf(s), Webhook: s.webhook?.url, Lease: duration(s.lease_ttl_ms / 1000),
    })), card("Streams", streamTable(s)), (s.workers || kindOf(s) === "consumer") && card("Workers", workerTable(s)))
  }
  await poll(update, 5000) // The response lists up to 10,000 cursors.
  return [heading(id, "The problems, lag and workers of this subscription.", actions), content]
}
