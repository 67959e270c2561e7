import { may } from "../lib/api.js"
import { userText } from "../lib/conversation.js"
import { badge, button, dialog, displayName, empty, h, heading, refill, streamLink, table, toast } from "../lib/dom.js"
import { count, number, wholeDuration } from "../lib/format.js"
import { attemptOf, RunList, stateOf, stopRun } from "../lib/runs.js"
import { breadcrumbs } from "./streams.js"

const SHOWN_MAX = 50
const states = {
  starting: ["Starting"], running: ["Running", "ok"], paused: ["Paused after an error", "warning"],
  waiting: ["Waiting for a server", "critical"], finished: ["Finished"], stopped: ["Stopped"], failed: ["Failed", "critical"],
  lost: ["Lost", "critical"], deleted: ["Deleted"], unknown: ["You may not read its chat"],
}
const label = (run) => states[stateOf(run)][0]

export default async function runs({ place, poll, signal }) {
  const folder = place.argument.replace(/\/?$/, "/"), list = new RunList(folder, signal), title = h("div"), content = h("div")
  const matching = () => list.runs.filter((run) =>
    `${displayName(run.chat)} ${run.answerId} ${label(run)}`.toLowerCase().includes(filter.value.trim().toLowerCase()))
  const update = async () => {
    await list.update()
    await list.refresh(matching().slice(0, SHOWN_MAX))
    draw()
  }
  const draw = () => {
    const all = matching(), waiting = list.runs.filter((run) => stateOf(run) === "waiting").length
    refill(title, heading([breadcrumbs(folder), "Runs"], [list.isPartial && "At least ", count(list.runs.length, "run"),
      waiting > 0 && ` · ${number(waiting)} waiting for a server`, list.unread > 0 && ` · reading ${number(list.unread)} more`]))
    refill(content, all.length ? rows(all.slice(0, SHOWN_MAX), update)
      : empty("No runs", list.runs.length ? "No run matches the search." : "A run appears here until it has ended."),
    all.length > SHOWN_MAX && h("div.bar", h("small", `These are the oldest ${SHOWN_MAX} of ${number(all.length)}. Search to find others.`)))
  }
  const filter = place.search("search", "Search by chat, answer or state", draw)
  await poll(update, 3000)
  return [title, h("div.card", h("div.bar.row", filter), content)]
}

// A run that has ended can still raise the condition runs_not_taken, which a stop ends.
const needsStop = (run) => run.stream !== undefined && (run.stream?.closed === false || run.leases.some((l) => l.closed && l.labels?.take_within))

const rows = (runs, update) => table("Runs", runs, {
  Chat: (run) => streamLink(`${run.chat}/log`, userText(displayName(run.chat))),
  Answer: (run) => streamLink(run.name, userText(run.answerId)),
  State: (run) => badge(...states[stateOf(run)]),
  Attempt: attemptOf,
  Age: (run) => wholeDuration(Math.max(1, Math.floor((Date.now() - run.createdAt) / 1000))),
  Actions: may("append") && ((run) => h("div.row", needsStop(run) && button("Stop", () => confirmStop(run, update), "danger", run.name))),
})

const confirmStop = (run, update) => dialog("Stop this run?", [h("p", userText(displayName(run.name))),
  h("p.muted", "Its model is aborted. The chat keeps what the run has written, and only its user can continue it.")], "Stop", async () => {
  await stopRun(run)
  toast("The run has ended.")
  await update()
}, "danger")
