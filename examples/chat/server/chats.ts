import { type Mainstem, NotFoundError } from "@mainstem/sdk"
import { answerOf, chatOf, type Entry, join, type Token } from "../streams.ts"
import type { Model } from "./model.ts"

// Each read or write renews a TTL. The stream of an answer can expire soon, because the history gets a copy.
const chatTtlSeconds = 90 * 86_400
const answerTtlSeconds = 86_400
const contextEntries = 40

/** Stores a question and starts its answer, which does not depend on the request or on any page. */
export async function ask(mainstem: Mainstem, model: Model, user: string, chat: string, text: string): Promise<void> {
  const id = crypto.randomUUID()
  const history = chatOf(user, chat)
  // If this process dies, the lease of the writer expires, and the nodes append the will.
  const will: Token = { text: "", end: "failed" }
  const writer = await mainstem.writer<Token>(answerOf(user, id), { ttlSeconds: answerTtlSeconds, will })
  try {
    await mainstem.append(history, { role: "user", id, text } satisfies Entry, { create: { ttlSeconds: chatTtlSeconds } })
  } catch (error) {
    writer.fail().catch(report)
    throw error
  }

  async function* generate() {
    yield* model.answer(await readContext(mainstem, user, chat), writer.signal)
  }
  async function answer() {
    await writer.pipe(generate()).catch(report)
    // The history gets what the pages have seen. After a stop, this can be less than the model has returned.
    await mainstem.append(history, await readAnswer(mainstem, user, id, { live: true }))
  }
  answer().catch(report)
}

/** Closes an answer. This aborts the signal of its writer, on whichever server it runs. */
export async function stop(mainstem: Mainstem, user: string, id: string): Promise<void> {
  await mainstem.stop(answerOf(user, id), { text: "", end: "stopped" } satisfies Token)
}

/** Deletes a chat and its answers, which also ends a running one. The history goes last, so a repetition finds the rest. */
export async function deleteChat(mainstem: Mainstem, user: string, chat: string): Promise<void> {
  for await (const { messages } of mainstem.read<Entry>(chatOf(user, chat), { live: false })) {
    for (const { role, id } of messages) if (role === "user") await mainstem.delete(answerOf(user, id))
  }
  await mainstem.delete(chatOf(user, chat))
}

/** Returns the last questions, each followed by its answer. The history lacks an answer that has only just ended. */
async function readContext(mainstem: Mainstem, user: string, chat: string): Promise<Entry[]> {
  const { messages } = await mainstem.page<Entry>(chatOf(user, chat), { limit: contextEntries })
  const context = []
  for (const question of messages.filter(({ role }) => role === "user")) {
    const copy = messages.find(({ role, id }) => role === "assistant" && id === question.id)
    const answer = copy ?? (await readAnswer(mainstem, user, question.id, { live: false }).catch(report))
    context.push(question)
    if (answer?.text) context.push(answer)
  }
  return context
}

async function readAnswer(mainstem: Mainstem, user: string, id: string, options: { live: boolean }): Promise<Entry> {
  const tokens = []
  for await (const token of mainstem.messages<Token>(answerOf(user, id), options)) tokens.push(token)
  return { role: "assistant", id, ...join(tokens) }
}

// A stream is missing if it has expired, or if the user has deleted the chat or the account during an answer.
function report(error: unknown): undefined {
  if (!(error instanceof NotFoundError)) console.error(error)
}
