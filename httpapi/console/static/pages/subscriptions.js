import { getJSON, request, session } from "../lib/api.js"
import { badge, button, confirmByName, empty, go, h, heading, refill, table, toast } from "../lib/dom.js"
import { count, duration, relative } from "../lib/format.js"

export const subscriptionState = (s) => s.status === "failed" ? badge("Failed", "critical")
  : s.failing_streams || s.attempts ? badge("Failing", "warning") : badge("Active", "ok")
export const subscriptionLink = (s, text = s.id) => h("a", { href: `#/subscription/${encodeURIComponent(s.id)}` }, text)

// Workers that fetch never claim the wake of a pull-wake subscription.
const awaitsWake = (s) => s.can_wake && (s.type === "webhook" || !s.worker_count)

// The line is always there, so that the buttons below it do not move.
function longestLag(page) {
  const [s] = page.filter((s) => s.pending_streams).sort((a, b) => a.pending_since - b.pending_since)
  return h("p.bar", s ? [h("strong", s.id), " has the longest lag on this page. It began ", relative(s.pending_since), "."]
    : "No subscription on this page lags.")
}

export default async function subscriptions({ argument: after, poll }) {
  const list = h("div.card"), root = `${session.base_path}/__ds/subscriptions`
  const send = (method, s, action = "") =>
    request(`${root}/${encodeURIComponent(s.id)}${action}`, { method, admin: session.auth_required })
  const wake = (s) => send("POST", s, "/wake").then(() => toast(`A new wake of ${s.id} starts.`))
  const remove = (s) => confirmByName("Delete", s.id, "The subscription and its positions are deleted.",
    () => send("DELETE", s).then(() => go()))
  await poll(async () => {
    const page = await getJSON(`${root}?${new URLSearchParams({ after })}`, { admin: session.auth_required })
    refill(list, page.subscriptions.length > 0 && longestLag(page.subscriptions), page.subscriptions.length ? table("Subscriptions", page.subscriptions, {
      Subscription: (s) => [h("p", h("strong", subscriptionLink(s))), h("p", h("small", s.type, s.pattern && ` · ${s.pattern}`,
        s.wake_on && ` · on ${s.wake_on.join(" and ")}`,
        s.min_interval_ms && ` · at most every ${duration(s.min_interval_ms / 1000)}`))],
      State: (s) => [subscriptionState(s), s.holder && h("p", h("small", `claimed by ${s.holder}`)),
        s.worker_count && h("p", h("small", count(s.worker_count, "worker")))],
      Lag: (s) => s.pending_streams
        ? [h("div", count(s.pending_streams, "stream")), h("small", "began ", relative(s.pending_since))] : "None",
      "Last error": (s) => s.last_error ? [h("p", s.last_error), h("small", count(s.retries, "attempt"))]
        : s.failing_streams && subscriptionLink(s, count(s.failing_streams, "failing stream")),
      "Next retry": (s) => relative(s.next_attempt_at),
      Actions: (s) => h("div.row", awaitsWake(s) && button("Wake", () => wake(s), "plain", s.id),
        button("Delete", () => remove(s), "danger", s.id)),
    }) : empty("No subscriptions", "Applications create subscriptions with the HTTP API. They appear here."),
    page.next && h("p.bar", h("a", { href: `#/subscriptions/${page.next}` }, "Next page")))
  })
  return [heading("Subscriptions", "A subscription wakes a webhook or a worker when streams have new data."), list]
}
