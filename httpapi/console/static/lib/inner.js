// @ts-check
// The inner streams of the packages, which lists hide by default. docs/design/chat-format.md and
// docs/design/session-format.md name them.
import { h } from "./dom.js"

const PART_OF_CHAT = /^(.*\/)(?:answers|files|claims)\/[^/]*$/, LEASE = /\/[0-9a-f]{32}\.(\d+|new)$/, SUBAGENT = /\/subagents%2F[^/]*$/
const ANSWER = /\/answers\/[^/]*$/, WAKE_STREAM = /^_wakes\/[^/]*$/

export const inner = { isShown: false }

/**
 * findInner returns the names of the inner streams and folders in a list. An application can also have a folder
 * `answers`, so such a folder is inner only beside the log of a chat. Without a history, that log has no labels. It is
 * then a JSON stream `log` with `answers` beside it.
 * @param {Entry[]} entries
 */
export function findInner(entries) {
  const answered = new Set(entries.filter((s) => ANSWER.test(s.name)).map((s) => s.name.replace(ANSWER, "/log")))
  const logs = new Set(entries.filter((s) => (s.labels?.state && (s.labels.run || s.labels.title))
    || (answered.has(s.name) && s.content_type === "application/json")).map((s) => s.name))
  return new Set(entries.filter((s) => logs.has(`${PART_OF_CHAT.exec(s.name)?.[1]}log`)
    || (LEASE.test(s.name) && (s.lease_seconds || s.closed))
    || WAKE_STREAM.test(s.name)
    || (SUBAGENT.test(s.name) && s.labels?.transcript)).map((s) => s.name))
}

/** @param {() => void} changed */
export function innerSwitch(changed) {
  const box = h("input", { type: "checkbox", onchange: () => {
    inner.isShown = box.checked
    changed()
  } })
  box.checked = inner.isShown
  return h("div.bar", h("label.check", box, "Show inner streams",
    h("small", "The packages keep answers, files, claims, leases, notifications for consumers and the transcripts of subagents in them.")))
}
