// The `SessionStore` of the Claude Agent SDK. docs/guides/sessions.md has an example.
import {
  foldSessionSummary,
  type SessionKey,
  type SessionStore,
  type SessionStoreEntry,
  type SessionSummaryEntry,
} from "@anthropic-ai/claude-agent-sdk"
import { InvalidRequestError } from "../errors.ts"
import type { Labels } from "../labels.ts"
import type { Mainstem } from "../mainstem.ts"
import { copyOf, type Items, type SessionOptions, Sessions, type State } from "./sessions/items.ts"
import { digestOf, isHash, segmentOf } from "./sessions/names.ts"
import { warnIfUntested } from "./versions.ts"

export type { SessionOptions }

// The SDK repeats a batch at once, so only those of other processes can come between.
const batchesMax = 8
// Each append repeats the state, and all labels of a stream have at most 1,024 bytes.
const summaryBytesMax = 8 * 1024
const summaryLabelBytesMax = 960

/**
 * A `sessionStore` for the Claude Agent SDK. Import it from `@mainstem/sdk/claude-agent-sdk`.
 */
export class ClaudeSessionStore implements SessionStore {
  readonly #mainstem: Mainstem
  readonly #sessions: Sessions<SessionStoreEntry>
  /** The last batch of a transcript, if it has no UUID and has failed. It may have been stored. */
  readonly #failed = new Map<string, { text: string; salt: string }>()

  constructor(mainstem: Mainstem, { prefix = "claude-sessions/", ttlSeconds }: SessionOptions = {}) {
    warnIfUntested("@anthropic-ai/claude-agent-sdk")
    this.#mainstem = mainstem
    this.#sessions = new Sessions(mainstem, prefix, ttlSeconds)
  }

  /** Stores all entries or none. A retried batch is stored once. */
  async append(key: SessionKey, entries: SessionStoreEntry[]): Promise<void> {
    const keys = keysOf(key)
    const copies = copyOf(entries)
    if (!copies.length) return
    const transcript = JSON.stringify(keys)
    const text = JSON.stringify(copies)
    // Without a UUID, an equal batch can be a new one, such as a title that the user has chosen again.
    const failed = this.#failed.get(transcript)
    const salt = copies.some(uuidOf) ? "" : failed?.text === text ? failed.salt : crypto.randomUUID()
    this.#failed.delete(transcript)
    const edit = async (items: Items<SessionStoreEntry>) => {
      const { state } = items
      const batch = await digestOf(salt + text)
      if (state.batches?.includes(batch)) return
      state.batches = [...(state.batches ?? []), batch].slice(-batchesMax)
      if (isHash(await segmentOf(keys.at(-1)!))) state.key = keys.at(-1)
      if (!key.subpath) state.summary = summaryAfter(state, key, copies)
      items.add(copies)
    }
    try {
      await this.#sessions.change(keys, edit, labelsOf)
    } catch (error) {
      if (salt) this.#failed.set(transcript, { text, salt })
      throw error
    }
  }

  /** Returns the transcript, or `null`. A later entry with the same UUID replaces the earlier one in place. */
  async load(key: SessionKey): Promise<SessionStoreEntry[] | null> {
    const entries = await this.#sessions.read(keysOf(key))
    return entries.length ? [...new Map(entries.map((entry, place) => [uuidOf(entry) || place, entry])).values()] : null
  }

  /** Returns the sessions of a project, each with the time of its last change. */
  async listSessions(projectKey: string): Promise<{ sessionId: string; mtime: number }[]> {
    return (await this.#list([projectKey])).map(({ key, mtime }) => ({ sessionId: key, mtime }))
  }

  /** Returns the summaries cached in stream labels. The SDK loads the other sessions. */
  async listSessionSummaries(projectKey: string): Promise<SessionSummaryEntry[]> {
    return (await this.#list([projectKey])).flatMap(({ key, mtime, labels }) => {
      const data = (JSON.parse(labels?.summary ?? "{}") as State["summary"])?.javascript
      return data ? [{ sessionId: key, mtime, data }] : []
    })
  }

  /** Returns the subpaths of a session, such as those of its subagents. */
  async listSubkeys({ projectKey, sessionId }: { projectKey: string; sessionId: string }): Promise<string[]> {
    return (await this.#list([projectKey, sessionId])).map(({ key }) => key)
  }

  /** Deletes a transcript. Without a subpath, it also deletes those of the subagents. */
  async delete(key: SessionKey): Promise<void> {
    await this.#sessions.delete(keysOf(key), { withChildren: !key.subpath })
  }

  /** Returns the transcripts that have one more key. */
  async #list(keys: string[]) {
    const folder = `${await this.#sessions.nameOf(keys)}/`
    const found = []
    for await (const stream of this.#mainstem.list(folder, { shallow: true, labels: { transcript: true } })) {
      const segment = stream.name.split("/").at(-1)!
      const key = isHash(segment) ? (await this.#sessions.stateOf(stream.name)).key : decodeURIComponent(segment)
      const mtime = Date.parse(stream.last_write_at ?? stream.created_at)
      if (key !== undefined) found.push({ key, mtime, labels: stream.labels })
    }
    return found
  }
}

function keysOf({ projectKey, sessionId, subpath }: SessionKey): string[] {
  if (subpath === "") throw new InvalidRequestError("subpath is empty. Omit it for the main transcript.")
  return subpath ? [projectKey, sessionId, subpath] : [projectKey, sessionId]
}

function uuidOf({ uuid }: SessionStoreEntry): string | undefined {
  return typeof uuid === "string" ? uuid : undefined
}

// The summaries of the SDKs for JavaScript and Python differ, so a session that both have written has none.
function summaryAfter({ summary, head }: State, key: SessionKey, entries: SessionStoreEntry[]): State["summary"] {
  const data = summary?.javascript
  if (!data && head !== undefined) return undefined
  const next = {
    javascript: foldSessionSummary(data && { sessionId: key.sessionId, mtime: 0, data }, key, entries).data,
  }
  return bytesOf(JSON.stringify(next)) <= summaryBytesMax ? next : undefined
}

function labelsOf(state: State): Labels {
  const summary = state.summary ? JSON.stringify(state.summary) : ""
  return { transcript: "claude", summary: bytesOf(summary) <= summaryLabelBytesMax ? summary : "" }
}

function bytesOf(text: string): number {
  return new TextEncoder().encode(text).length
}
