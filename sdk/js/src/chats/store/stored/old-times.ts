// The time in the list of a chat that stores none. 0.2.0 is the last release that writes such chats. chat.ts and
// listing.ts call this file, which gets corrections, but no features.
import type { Mainstem } from "../../../mainstem.ts"
import type { StreamEntry } from "../../../reader.ts"
import { noop } from "../../../streams.ts"
import { answerTimes } from "../../../times.ts"
import type { Log } from "../../log/log.ts"
import { timeOf } from "../../log/summary.ts"
import { isImported } from "./old-format.ts"

/** Gives a chat that an earlier release has changed last the time that the list shows, before a write replaces it. */
export async function keepTime(log: Log, mainstem: Mainstem, folder: string): Promise<void> {
  const { state } = log
  const streams = new Map<string | undefined, StreamEntry>()
  const list = async () => {
    for await (const entry of mainstem.list(folder, { shallow: true })) streams.set(entry.name.split("/").at(-1), entry)
  }
  await list().catch(noop) // A proxy can permit only the paths of streams. The application then has no list either.
  if (!streams.has("log") && !streams.has("messages")) return
  state.time = timeOfOldChat(streams.get("log"), streams.get("messages"))
  state.timeRun = state.run?.id
}

/** Returns the time of the last message from the entries of a listing. `messages` is the history of 0ad1fcd. */
export function timeOfOldChat(log: StreamEntry | undefined, messages: StreamEntry | undefined): string {
  const { run, importedRun } = log?.labels ?? {}
  const time = timeOf(log?.labels)
  if (time && (!messages || isImported(log, messages))) return time
  // The last write stands for the time. The import of an old chat is no message. Without labels, a log that has not
  // grown since its creation counts as an import.
  const writtenAt = (entry: StreamEntry | undefined) =>
    entry ? Date.parse(entry.last_write_at ?? entry.created_at) : 0
  const isImport = run
    ? run === importedRun
    : !log || writtenAt(log) - Date.parse(log.created_at) < answerTimes.importMs
  const ofLog = time ? Date.parse(time) : messages && isImport ? 0 : writtenAt(log)
  return new Date(Math.max(writtenAt(messages), ofLog)).toISOString()
}
