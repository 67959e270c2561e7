// Subscriptions, from an entry of the list or from their own description. The server decides their state and problems.
import { getJSON, request, session } from "./api.js"
import { badge, button, displayName, h, toast } from "./dom.js"
import { count } from "./format.js"

const TONES = { active: "ok", failed: "critical", no_workers: "critical", failing: "warning", workers_died: "warning", slow: "warning",
  deferred: "warning" }

const pathOf = (id) => `${session.base_path}/__ds/subscriptions/${encodeURIComponent(id)}`
export const listSubscriptions = (after = "") =>
  getJSON(`${session.base_path}/__ds/subscriptions?${new URLSearchParams({ after })}`, { admin: session.auth_required })
// Cursors are most of the cost of a description, so it has none unless the caller asks for them.
export const getSubscription = (id, cursors = 0, folder = "") => getJSON(
  `${pathOf(id)}?${new URLSearchParams({ view: "lag", max_streams: cursors, ...(folder && { prefix: folder }) })}`, { admin: session.auth_required })
export const change = (method, s, action = "") => request(pathOf(s.id) + action, { method, admin: session.auth_required })

export const subscriptionLink = (s, text = s.id) => h("a", { href: `#/subscription/${encodeURIComponent(s.id)}` }, text)

// The wakes of a subscription that `consume` has created concern only the libraries.
export const isGroup = (s) => s.type === "fetch" || s.type === "pull-wake" &&
  Boolean(s.wake_stream?.startsWith("_wakes/") || s.worker_count || s.workers)
export const kindOf = (s) => isGroup(s) ? "consumer" : s.type

export const patternsOf = ({ pattern, patterns = pattern ? [pattern] : [], exclude = [] }) =>
  [patterns, exclude].filter((list) => list.length).map((list) => list.map(displayName).join(", ")).join(" except ")
export const timersOf = (s) => s.waiting_streams && count(s.waiting_streams, "waiting timer")

// After a failover, the response can come from an older node, which sends no state.
export const subscriptionState = ({ state = "unknown" }) => badge(state[0].toUpperCase() + state.slice(1).replaceAll("_", " "), TONES[state])

/** @type {(s: Subscription) => Problem[]} the most urgent one first */
export const problemsOf = (s) => s.problems ?? []
export const needsAttention = (s) => problemsOf(s).some((p) => p.severity !== "notice")

export function pauseButton(s, update) {
  const [text, action, result] = s.paused_at ? ["Resume", "/resume", "has resumed."]
    : ["Pause", "/pause", "is paused. Running calls finish."]
  return button(text, async () => {
    await change("POST", s, action)
    toast(`${s.id} ${result}`)
    await update()
  }, "plain", s.id)
}
