import type { UIMessage, UIMessageChunk } from "ai"
import { type Chats, createRuns, type GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { streamOf, until } from "../public/support.ts"
import type { Stream } from "./streams.ts"

/** What a release has stored below its prefix, and what it has shown for each chat. */
export interface Sample {
  streams: Stream[]
  /**
   * The answer of a chat with `running` had not ended. The release has shown the chat after a stop. The run of a chat
   * with `continuation` was open for another server, in the folder `ID.runs/`. The release has shown the chat after
   * `continueRun`.
   */
  chats: Record<string, { history: boolean; running?: boolean; continuation?: Continuation } & Shown>
}

/** What the model of the next attempt gets. `interrupted` has the IDs of the calls. */
interface Continuation {
  attempt: number
  cause: string
  interrupted: string[]
  data: unknown
  body: unknown
  messages: UIMessage[]
}

interface Shown {
  messages: UIMessage[]
  /** The events of the last answer. The samples of the Python package have none. */
  resumed?: unknown[]
  /** The messages of each other branch, and the row in the list of chats. 0ad1fcd had neither. */
  branches?: UIMessage[][]
  listed?: { title: string; state: string }
  outcomes?: Record<string, string>
  /**
   * The further fields of the history, and a data URL for each reference to a file. Samples before 0.3.0 have neither.
   */
  fields?: object
  files?: Record<string, string>
}

export const say = (text: string): UIMessageChunk[] => [
  { type: "text-start", id: "t" },
  ...text.split(/(?= )/).map((delta) => ({ type: "text-delta", id: "t", delta }) as const),
  { type: "text-end", id: "t" },
]

/** Finishes the open run of a chat, as another server does. The Python tests have the same model. */
export async function continueRun(chats: Chats, prefix: string, id: string): Promise<Continuation> {
  const got: Partial<Continuation> = {}
  const generate: GenerateRun = (_, messages, { attempt, interrupted, data, body }) => {
    Object.assign(got, { attempt, interrupted: interrupted.map((call) => call.toolCallId), data, messages })
    got.body = { ...body, messages: undefined } // Only this package adds an empty list.
    return streamOf<UIMessageChunk>(...say("continued"), { type: "finish" })
  }
  const runs = createRuns(chats, generate, {
    folder: `${prefix}${id}.runs/`,
    onAttempt: ({ cause }) => void (got.cause = cause),
  })
  await runs.start()
  await until("the next attempt", () => got.attempt)
  await runs.idle()
  await runs.handOver()
  return JSON.parse(JSON.stringify(got)) as Continuation
}

/** Returns what a tab gets for a chat. It reads the history in pages of two turns. */
export async function show(chats: Chats, id: string, hasHistory: boolean): Promise<Shown> {
  const messages: UIMessage[] = []
  for (let before: string | undefined, isLast = !hasHistory; !isLast; isLast = !before) {
    const page = await chats.history(id, { before, limit: 2 })
    messages.unshift(...page.messages)
    before = page.before
  }
  const body = await (await chats.resume(id, { ended: true })).text()
  const resumed = [...body.matchAll(/^data: (\{.*)$/gm)].map(([, data]) => JSON.parse(data!) as unknown)
  return JSON.parse(
    JSON.stringify({ messages, resumed, ...(hasHistory && (await details(chats, id, messages))) }),
  ) as Shown
}

async function details(chats: Chats, id: string, messages: UIMessage[]) {
  const branches = []
  for (const branch of await chats.branches(id))
    branches.push((await chats.history(id, { branch: branch.id })).messages)
  const row = (await chats.list()).chats.find((chat) => chat.id === id)
  const {
    outcomes = {},
    times = {},
    attempts = {},
    versions = {},
    metadata = {},
    messageMetadata = {},
  } = await chats.history(id)
  const files: Record<string, string> = {}
  for (const part of messages.flatMap(({ parts }) => parts)) {
    const file = part.type === "file" && part.url.startsWith("mainstem-file:") && (await chats.readFile(id, part.url))
    if (file) files[part.url] = `data:${file.type};base64,${Buffer.from(await file.arrayBuffer()).toString("base64")}`
  }
  const fields = { times, attempts, versions, metadata, messageMetadata }
  return { branches, listed: { title: row?.title, state: row?.state }, outcomes, fields, files }
}
