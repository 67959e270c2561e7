import { escapeName } from "../lib/api.js"
import { badge, card, empty, facts, h, heading, refill, streamLink, table, toast } from "../lib/dom.js"
import { count, duration, number, relative } from "../lib/format.js"
import { inline } from "../lib/prose.js"
import { getSubscription, kindOf, patternsOf, pauseButton, problemsOf, subscriptionState, timersOf } from "../lib/subscription.js"

const STREAMS_SHOWN = 100, CURSORS_LOADED = 200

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

// streamRows puts the stuck and the deferred streams first, and orders the others by their lag or their due time.
function streamRows({ stuck = [], deferred = [], streams }) {
  const names = new Set([...stuck, ...deferred].map((s) => s.stream))
  return [...stuck.map((s) => ({ ...s, path: s.stream, pending: true })), ...deferred.map((s) => ({ ...s, path: s.stream })),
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

// omissions says which streams the table lacks.
function omissions({ streams_omitted: isPartial, pending_streams: pending = 0, waiting_streams: waiting = 0 }, loaded, shown, folder) {
  const more = Math.max(loaded, folder ? 0 : pending + waiting) - shown
  return [more > 0 && `And ${isPartial ? "at least " : ""}${count(more, "more stream")}. `, isPartial && (folder
    ? `The page compares only the first ${CURSORS_LOADED} streams of the folder, and those with problems. `
    : `Above ${CURSORS_LOADED} streams, the page compares only those with problems and the next ones in the backlog. Enter a folder to see others. `)]
}

function streamTable(subscription, folder) {
  const all = streamRows(subscription), rows = all.slice(0, STREAMS_SHOWN), hasFailures = rows.some((s) => s.attempts)
  const omitted = omissions(subscription, all.length, rows.length, folder)
  if (!all.length) {
    return subscription.streams_omitted ? empty("No backlog", "Enter a folder to see its finished and waiting streams.")
      : empty("No streams", `Matching streams${folder && " in this folder"} appear here once they have data.`)
  }
  return [table("Streams", rows, {
    Stream: (s) => h("p", streamLink(s.path, undefined, (s.attempts || s.error) && { subscription: subscription.id })),
    Position: (s) => s.index?.toString(),
    Lag: (s) => s.lag === undefined ? undefined : count(s.lag, "message"),
    State: streamState,
    Failures: hasFailures && failures,
    [hasFailures ? "Last error" : "Reason"]: rows.some((s) => s.error) && ((s) => s.error && h("p", s.error)),
  }), h("p.bar.muted", omitted, "The position is the index of the next message to handle.")]
}

export default async function subscription({ place, poll }) {
  const id = decodeURIComponent(place.argument), actions = h("div.row.current")
  const status = h("div.stack"), streams = h("div"), workers = h("div.stack")
  const chosenFolder = () => escapeName(filter.value.trim().replace(/^\/+/, "")).replace(/[^/]$/, "$&/")
  const update = async () => {
    const folder = chosenFolder(), s = await getSubscription(id, CURSORS_LOADED, folder)
    if (folder !== chosenFolder()) return
    const pending = s.pending_streams ?? s.streams.filter((l) => l.pending).length
    refill(actions, pauseButton(s, update))
    refill(status, h("div.stack", problemBanner(s)), card("Status", facts({
      State: subscriptionState(s), Backlog: pending ? count(pending, "stream") : "None", Timers: timersOf(s), Type: kindOf(s),
      [s.patterns ? "Patterns" : "Pattern"]: patternsOf(s), Webhook: s.webhook?.url, Lease: duration(s.lease_ttl_ms / 1000),
    })))
    refill(streams, streamTable(s, folder))
    refill(workers, (s.workers || kindOf(s) === "consumer") && card("Workers", workerTable(s)))
  }
  const filter = place.search("folder", "Folder, such as orders/", () => update().catch((error) => toast(error.message)))
  await poll(update, 5000)
  return [heading(id, "The problems, lag and workers of this subscription.", actions),
    h("div.stack.current", status, card("Streams", h("div.bar.row", filter), streams), workers)]
}
