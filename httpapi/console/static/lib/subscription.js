// The state and the problems of a subscription, from an entry of the list or from its own description.
import { getJSON, request, session } from "./api.js"
import { badge, button, displayName, h, toast } from "./dom.js"
import { bytes, count, relative, wholeDuration } from "./format.js"

// The CLI and the alert MainstemStreamsStuck use the same value.
const SLOW_CALL_MS = 5 * 60_000

const pathOf = (id) => `${session.base_path}/__ds/subscriptions/${encodeURIComponent(id)}`
export const listSubscriptions = (after = "") =>
  getJSON(`${session.base_path}/__ds/subscriptions?${new URLSearchParams({ after })}`, { admin: session.auth_required })
export const getSubscription = (id) => getJSON(`${pathOf(id)}?view=lag`, { admin: session.auth_required })
export const change = (method, s, action = "") => request(pathOf(s.id) + action, { method, admin: session.auth_required })

export const subscriptionLink = (s, text = s.id) => h("a", { href: `#/subscription/${encodeURIComponent(s.id)}` }, text)

// The wakes of a subscription that `consume` has created concern only the libraries.
export const isGroup = (s) => s.type === "fetch" || s.type === "pull-wake" &&
  Boolean(s.wake_stream?.startsWith("_wakes/") || s.worker_count || s.workers)
export const kindOf = (s) => isGroup(s) ? "consumer" : s.type

export const patternsOf = ({ pattern, patterns = pattern ? [pattern] : [], exclude = [] }) =>
  [patterns, exclude].filter((list) => list.length).map((list) => list.map(displayName).join(", ")).join(" except ")
export const timersOf = (s) => s.waiting_streams && count(s.waiting_streams, "waiting timer")

// A paused subscription has no unattended_since, because no worker could take its work.
const areWorkersAbsent = (s) => s.absent_workers > 0 && s.absent_workers >= (s.worker_count ?? s.workers?.length)
const hasSlowCall = (s) => Date.now() - s.running_since >= SLOW_CALL_MS
const age = (time) => wholeDuration(Math.max(1, (Date.now() - time) / 1000))

export const subscriptionState = (s) => s.paused_at ? badge("Paused")
  : s.status === "failed" ? badge("Failed", "critical")
    : s.unattended_since ? badge("No workers", "critical")
      : s.failing_streams || s.attempts ? badge("Failing", "warning")
        : hasSlowCall(s) ? badge("Slow", "warning") : badge("Active", "ok")

// problemsOf returns what needs an operator's attention, most urgent first.
export const problemsOf = (s) => [
  s.paused_at && { kind: "paused", text: `Paused for ${age(s.paused_at)}.`, fix: "Workers wait until you resume it. TTLs and retention keep removing data." },
  s.paused_at && areWorkersAbsent(s) && { kind: "absent", text: "All its workers are absent.",
    fix: "Check that they are running before you resume it." },
  s.last_error && { kind: "delivery", text: `Delivery is failing: ${s.last_error}`, fix: "Mainstem keeps retrying." },
  s.unattended_since && { kind: "unattended", text: `No worker has taken work for ${age(s.unattended_since)}.`,
    fix: "Check that the workers are running." },
  hasSlowCall(s) && { kind: "slow", text: `A handler call has been running for ${age(s.running_since)}.`,
    fix: "If it hangs, restart its worker. The messages of its running calls are then delivered again." },
  // The expired leases of dead workers count as failures, but the handler is then not at fault.
  s.failing_streams && !s.unattended_since && { kind: "failing", text: `The handler is failing on ${count(s.failing_streams, "stream")}.`,
    fix: "Deploy a fix, or skip the failing messages, which are then never handled." },
  s.lost_at && { kind: "lost", text: `A TTL or retention removed ${bytes(s.lost_bytes)} of unhandled data.`,
    fix: ["This affected ", count(s.lost_streams, "stream"), ", most recently ", relative(s.lost_at), "."] },
].filter(Boolean)

export function pauseButton(s, update) {
  const [text, action, result] = s.paused_at ? ["Resume", "/resume", "has resumed."]
    : ["Pause", "/pause", "is paused. Running calls finish."]
  return button(text, async () => {
    await change("POST", s, action)
    toast(`${s.id} ${result}`)
    await update()
  }, "plain", s.id)
}
