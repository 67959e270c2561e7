import { button, confirmByName, empty, go, h, heading, refill, table, toast } from "../lib/dom.js"
import { count, duration, relative } from "../lib/format.js"
import {
  change, getSubscription, isGroup, kindOf, listSubscriptions, needsAttention, patternsOf, pauseButton, problemsOf,
  subscriptionLink, subscriptionState, timersOf,
} from "../lib/subscription.js"

// Workers that fetch never claim the wake of a pull-wake subscription.
const awaitsWake = (s) => s.can_wake && (!isGroup(s) || s.status === "failed")
const wake = (s) => change("POST", s, "/wake").then(() => toast(`A new wake of ${s.id} starts.`))
const presentWorkers = (s) => (s.worker_count ?? 0) - (s.absent_workers ?? 0)

// A worker that restarts creates its subscription again, from the start of each stream.
async function deleteUnlessInUse(s) {
  const current = await getSubscription(s.id)
  if (current.workers?.some((worker) => !worker.absent)) {
    throw new Error(`${s.id} still has workers, which would repeat all its messages after a restart. Stop them first, ` +
      "or pause it. If they were killed, use mainstem subscription delete with --force.")
  }
  await change("DELETE", s)
  go()
}

const remove = (s) => confirmByName("Delete", s.id,
  "The subscription is deleted with its positions, its backlog and its timers. A worker that starts later handles all messages again.",
  () => deleteUnlessInUse(s))

// The line is always there, so that the buttons below it do not move.
function overview(page) {
  const troubled = page.filter(needsAttention)
  const [s] = page.filter((s) => s.pending_streams).sort((a, b) => a.pending_since - b.pending_since)
  return h("p.bar", troubled.length > 0 && h("strong", count(troubled.length, "subscription needs", "subscriptions need"), " attention. "),
    s ? [subscriptionLink(s), " has the longest lag on this page. It began ", relative(s.pending_since), "."]
      : "No subscription on this page lags.")
}

function workers(s) {
  const present = presentWorkers(s)
  return s.holder ? h("p", h("small", `claimed by ${s.holder}`)) : present > 0 && h("p", h("small", count(present, "worker")))
}

const problems = (s) => problemsOf(s).map((p) =>
  [h("p", p.text), p.kind === "failed" && s.next_attempt_at && h("small", "next attempt ", relative(s.next_attempt_at))])

export default async function subscriptions({ place, poll }) {
  const list = h("div.card.current")
  let first // The problems at the time of loading come first. A later change of the order would move the buttons.
  const update = async () => {
    const { subscriptions: page, next } = await listSubscriptions(place.query.get("after") ?? "")
    first ??= new Set(page.filter(needsAttention).map((s) => s.id))
    page.sort((a, b) => first.has(b.id) - first.has(a.id))
    refill(list, page.length ? [overview(page), table("Subscriptions", page, {
      Subscription: (s) => [h("p", h("strong", subscriptionLink(s))), h("p", h("small", kindOf(s), s.pattern && ` · ${patternsOf(s)}`,
        s.wake_on && ` · on ${s.wake_on.join(" and ")}`,
        s.min_interval_ms && ` · at most every ${duration(s.min_interval_ms / 1000)}`))],
      State: (s) => [subscriptionState(s), workers(s)],
      Problems: (s) => problemsOf(s).length ? problems(s) : undefined,
      Backlog: (s) => [s.pending_streams
        ? [h("div", count(s.pending_streams, "stream")), h("small", "began ", relative(s.pending_since))] : "None",
      timersOf(s) && h("div", h("small", timersOf(s)))],
      Actions: (s) => h("div.row", awaitsWake(s) && button("Wake", () => wake(s), "plain", s.id), pauseButton(s, update),
        button("Delete", () => remove(s), "danger", s.id)),
    })] : empty("No subscriptions", "A subscription appears here when its first worker starts, or when you create a webhook."),
    next && h("p.bar", h("a", { href: `#/subscriptions?${new URLSearchParams({ after: next })}` }, "Next page")))
  }
  await poll(update)
  return [heading("Subscriptions", "A subscription tracks how far a consumer or a webhook has got in each stream."), list]
}
