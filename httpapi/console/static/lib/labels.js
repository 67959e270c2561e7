// @ts-check
// The labels of streams, and those of the chats in a list of folders.
import { getStreams } from "./api.js"
import { findStream, runName } from "./chat.js"
import { userText } from "./conversation.js"
import { h, streamLink } from "./dom.js"

const CHAT_PAGES_MAX = 3, CHECKED_RUNS_MAX = 20

/** @type {(s: Entry | undefined) => [string, string][]} */
export const otherLabels = (s) => Object.entries(s?.labels ?? {}).filter(([key]) => key !== "title" && !(key === "run" && s?.labels?.state))

/** @param {Entry | undefined} s */
export const titleLink = (s) => s?.labels?.title ? streamLink(s.name, userText(s.labels.title)) : undefined

/** @param {Entry | undefined} s */
export const labelList = (s) => otherLabels(s).length === 0 ? undefined
  : h("p.row.labels", otherLabels(s).map(([key, value]) => h("span.badge", `${key}=`, userText(value))))

/**
 * findChats returns the logs of the chats among some folders, by the name of the folder.
 * @param {string} prefix @param {string} after where the page of the folders begins @param {string[]} folders @param {AbortSignal} signal
 */
export async function findChats(prefix, after, folders, signal) {
  /** @type {Map<string, Entry>} */
  const chats = new Map(), last = `${folders.toSorted().at(-1)}log`
  for (let pages = 0; folders.length && pages < CHAT_PAGES_MAX; pages++) {
    /** @type {ListPage} */
    const { streams, next } = await getStreams({ prefix, after, label: "title", limit: 1000 }, signal)
    for (const s of streams) if (s.name.endsWith("/log") && folders.includes(s.name.slice(0, -3))) chats.set(s.name.slice(0, -3), s)
    if (!next || streams.some((s) => s.name >= last)) break
    after = next
  }
  // A dead writer cannot change the label.
  const running = [...chats.values()].filter((s) => s.labels?.state === "running" && s.labels.run)
  for (const { name, labels = {} } of running.slice(0, CHECKED_RUNS_MAX)) {
    const run = await findStream(runName(name, labels.run), signal)
    if (!run || run.close_reason === "lease_expired") labels.state = "failed"
    else if (run.labels?.attempt) labels.attempt = run.labels.attempt
  }
  return chats
}
