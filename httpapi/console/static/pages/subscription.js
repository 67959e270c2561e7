import { getJSON, session } from "../lib/api.js"
import { badge, card, empty, facts, h, heading, refill, streamLink, table } from "../lib/dom.js"
import { count, duration, number, relative } from "../lib/format.js"
import { subscriptionState } from "./subscriptions.js"

const workerState = (w) => w.stopping ? badge("Stopping") : w.failing ? badge("Failing", "warning")
  : w.streams ? badge("Busy", "ok") : badge("Idle")

const stuckState = (s) => s.worker ? [h("p", "Running on ", s.worker), h("small", "began ", relative(s.running_since))]
  : s.retry_at ? ["Retry ", relative(s.retry_at)] : "Waiting for a worker"

// The server sorts the workers by name, which keeps those of a host together.
const workerTable = ({ workers }) => workers ? table("Workers", workers, {
  Host: (w) => h("p", w.worker.split("/")[0]),
  Worker: (w) => h("p", w.worker),
  State: workerState,
  Streams: (w) => number(w.streams),
  "Last active": (w) => relative(w.active_at),
}) : empty("No workers", "Workers appear here when they fetch messages. Those that use raw wakes are not listed.")

function stuckTable({ stuck, failing_streams: failing }) {
  if (!stuck) return empty("No stuck streams", "No worker has reported a failure, or has held a stream for five seconds without progress.")
  const more = failing - stuck.filter((s) => s.attempts).length
  return [table("Stuck streams", stuck, {
    Stream: (s) => h("p", streamLink(s.stream)),
    Message: (s) => s.index?.toString(),
    "Failed attempts": (s) => number(s.attempts),
    State: stuckState,
    "Last error": (s) => s.error && h("p", s.error),
  }), more > 0 && h("p.bar", `And ${count(more, "more failing stream")}.`)]
}

export default async function subscription({ argument, poll }) {
  const id = decodeURIComponent(argument), content = h("div.stack")
  await poll(async () => {
    const s = await getJSON(`${session.base_path}/__ds/subscriptions/${encodeURIComponent(id)}`, { admin: session.auth_required })
    refill(content, card("Status", facts({
      State: subscriptionState(s), Type: s.type, Pattern: s.pattern, Lease: duration(s.lease_ttl_ms / 1000),
      Backlog: s.pending_streams && count(s.pending_streams, "stream"), "Last error": s.last_error,
    })), card("Stuck streams", stuckTable(s)), card("Workers", workerTable(s)))
  }, 5000) // The response also lists up to 10,000 cursors.
  return [heading(id, "The workers of this subscription, and the streams that fail or make no progress."), content]
}
