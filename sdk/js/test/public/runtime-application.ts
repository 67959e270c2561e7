// An application that runs in each runtime. All its requests share one client.
import type { UIMessageChunk } from "ai"
import { createChats } from "../../src/adapters/ai-sdk.ts"
import { createToken, Mainstem, Reader } from "../../src/index.ts"
import { readableOf, sleep } from "./streams.ts"

export interface Settings {
  url: string
  privateKey: string
}

interface Context {
  waitUntil?: (work: Promise<unknown>) => void
}

export function application({ url, privateKey }: Settings) {
  const token = () => createToken({ privateKey, streams: "**", scopes: ["read", "append", "create", "delete"] })
  // This delay lets a request end during its append.
  const send: typeof fetch = async (input, init) => {
    if (init?.body === '["slow"]') await sleep(500)
    return fetch(input, init)
  }
  const mainstem = new Mainstem({ url, token, fetch: send })

  async function basics(name: string) {
    const writer = await mainstem.writer<string>(name, { will: "lost", leaseSeconds: 60 })
    const piped = writer.pipe(new ReadableStream({ start: (queue) => queue.enqueue("grüße") }))
    const live = []
    for await (const message of new Reader({ url, token }).messages(name)) {
      if (live.push(message) === 1) await mainstem.stop(name, "stopped")
    }
    const ordered = await Promise.all([0, 1, 2].map((i) => mainstem.append(`${name}/ordered`, i, { create: true })))
    const { messages } = await mainstem.page(`${name}/ordered`)
    let listed
    for await (const { streams } of mainstem.follow(`${name}/`)) {
      listed = streams.length
      break
    }
    const result = { live, piped: await piped, ordered, messages, listed }
    await mainstem.delete(name)
    return { ...result, error: await mainstem.page(name).catch((error: Error) => error.name) }
  }

  async function* model(signal: AbortSignal): AsyncGenerator<UIMessageChunk> {
    yield { type: "text-start", id: "t" }
    yield { type: "text-delta", id: "t", delta: "Hello" }
    await sleep(200_000, signal)
  }

  return async (request: Request, _?: unknown, context?: Context): Promise<Response> => {
    const [, action, name = "", text] = new URL(request.url).pathname.split("/")
    const waitUntil = (work: Promise<unknown>) => context?.waitUntil?.(work)
    const chats = createChats(mainstem, { prefix: "chats/", leaseSeconds: 60, waitUntil })
    const messages = [{ id: "q", role: "user" as const, parts: [] }]
    if (action === "basics") return Response.json(await basics(name))
    if (action === "append") return Response.json((await mainstem.append(name, text, { create: true })) ?? null)
    if (action === "abandon") void mainstem.append(name, "slow", { create: true })
    if (action === "ask") return chats.answer({ id: name, messages }, (signal) => readableOf(() => model(signal)))
    if (action === "resume") return chats.resume(name)
    if (action === "stop") return chats.stop(name)
    if (action === "history") return Response.json(await chats.history(name))
    return new Response("ready")
  }
}
