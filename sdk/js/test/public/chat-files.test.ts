// The files of chats: their routes, what a model gets, and their lifetime.
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { describe, it } from "node:test"
import {
  convertToModelMessages,
  experimental_createSteering,
  type FileUIPart,
  stepCountIs,
  streamText,
  type UIMessage,
} from "ai"
import { MockLanguageModelV3 } from "ai/test"
import type { ChatRequest, ChatsOptions, GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { type ConnectionOptions, createToken, InvalidRequestError, path } from "../../src/index.ts"
import { apiKey, connect, importRelease, privateKey, startNode, urls } from "./cluster.ts"
import { answer, message, openServer, summary } from "./pages.ts"
import { readableOf } from "./streams.ts"
import { all, deferred, streamOf, timeout, unique, until } from "./support.ts"

const mainstem = connect()
const forever = 100 * 365 * 86_400
const dataUrl = (text: string, type = "text/plain") => `data:${type};base64,${btoa(text)}`
const withFiles = (id: string, ...files: FileUIPart[]): UIMessage => ({
  ...message(id),
  parts: [...message(id).parts, ...files],
})
const contentOf = (messages: UIMessage[]) =>
  messages.map(({ parts }) =>
    parts.flatMap((part) => ("url" in part ? [part.url] : "text" in part ? [part.text] : [])).join(" "),
  )

function open(options: Partial<ChatsOptions> = {}, connection: Partial<ConnectionOptions> = {}) {
  const prefix = options.prefix ?? path`${unique()}/${"ä@example.com"}/`
  const server = openServer({ prefix, commonFiles: false, ...options }, connection)
  const prompts: UIMessage[][] = []
  const request = (query: string, init?: RequestInit, id = "c") =>
    server.chats.serve(id, new Request(`http://inner/api/chat/${id}/stream?${query}`, init))
  const put = (body: BodyInit, type = "text/plain", id = "c") =>
    request(
      "mainstem-file",
      { method: "PUT", body, headers: { "Content-Type": type }, duplex: "half" } as RequestInit,
      id,
    )
  async function upload(body: BodyInit, mediaType = "text/plain", id = "c"): Promise<FileUIPart> {
    const { url } = (await (await put(body, mediaType, id)).json()) as { url: string }
    return { type: "file", mediaType, filename: "f", url }
  }
  async function ask(messages: UIMessage[], more: Partial<ChatRequest> = {}) {
    const generate: GenerateRun = (_, prompt) => (prompts.push(prompt), answer("fine")())
    await (await server.chats.answer({ id: "c", messages, ...more }, generate)).text()
    await idle()
    return contentOf(prompts.at(-1)!)
  }
  // Work in the background can start more of it.
  async function idle() {
    for (let count = -1; count < (count = (await server.idle()).length););
  }
  const get = ({ url }: FileUIPart, init?: RequestInit, id?: string) =>
    request(`mainstem-file=${url.split(":")[1]}`, init, id)
  const files = () => all(connect(connection).list(`${prefix}c/files/`))
  const lifetimes = async () =>
    (await files()).sort((a, b) => a.size_bytes - b.size_bytes).map((file) => file.ttl_seconds)
  return { ...server, idle, prefix, prompts, request, put, upload, ask, get, files, lifetimes }
}

describe("the files of a chat", { concurrency: true, timeout }, () => {
  it("are stored once, and reach the model and each tab but no history", async () => {
    const { chats, errors, upload, ask, get, files, request } = open()
    const bytes = randomBytes(3e6)
    const [photo, again] = await Promise.all([upload(bytes, "image/jpeg"), upload(bytes, "image/jpeg")])
    assert.deepEqual(again, photo)
    const want = `q1 data:image/jpeg;base64,${bytes.toString("base64")}`
    assert.ok((await ask([withFiles("q1", photo)]))[0] === want)
    assert.deepEqual(await upload(bytes, "image/jpeg"), photo)
    assert.ok((await ask([message("q2")]))[0] === want)

    assert.deepEqual(
      (await files()).map((file) => file.size_bytes),
      [3e6],
    )
    assert.equal(contentOf((await chats.history("c")).messages)[0], `q1 ${photo.url}`)
    assert.ok((await (await request("after=")).text()).length < 2000)
    assert.ok(bytes.equals(Buffer.from(await (await get(photo)).arrayBuffer())))
    await chats.delete("c", { erase: true })
    assert.deepEqual([await files(), (await get(photo)).status, errors], [[], 404, []])
  })

  it("give their names as the title of a user message without text", async () => {
    const { chats, upload, ask } = open()
    await ask([{ ...message("q"), parts: [{ ...(await upload("1")), filename: "plan.txt" }] }])
    assert.equal((await chats.list()).chats[0]!.title, "plan.txt")
  })

  it("have the same references in both packages", async () => {
    const { url } = await open().upload("a,b", "Text/CSV; charset=utf-8")
    assert.equal(url, "mainstem-file:f3201217b77508203e572a31c7c4e5e665b09c2e686204176ffe90c34402f8f0")
  })

  it("are private, cacheable, and never a page", async () => {
    const { upload, get, request } = open()
    const served = {
      "image/png": "image/png inline",
      "text/plain": "text/plain; charset=utf-8 inline",
      "image/svg+xml": "image/svg+xml attachment",
      "application/pdf": "application/pdf attachment",
      "text/html": "application/octet-stream attachment",
      "application/xhtml+xml": "application/octet-stream attachment",
      "text/javascript": "application/octet-stream attachment",
      "video/x+xml": "application/octet-stream attachment",
      "image/png, text/html": "application/octet-stream attachment",
      "application/json": "application/octet-stream attachment",
    }
    for (const [type, want] of Object.entries(served)) {
      const response = await get(await upload("<script>1</script>", type))
      const header = (name: string) => response.headers.get(name)!
      assert.equal(`${header("Content-Type")} ${header("Content-Disposition")}`, want)
      assert.match(header("Content-Security-Policy"), /^sandbox; default-src 'none'/)
      assert.equal(header("X-Content-Type-Options"), "nosniff")
      assert.match(header("Cache-Control"), /^private, max-age=\d+, immutable$/)
      assert.equal(await response.text(), "<script>1</script>")
    }
    const song = await upload("0123456789", "audio/mpeg")
    const headers = { "If-None-Match": (await get(song)).headers.get("ETag")! }
    assert.deepEqual(
      [(await get(song, { headers })).status, (await get(song, { headers }, "other")).status],
      [304, 404],
    )
    const part = await get(song, { headers: { Range: "bytes=8-20" } })
    assert.deepEqual([part.status, part.headers.get("Content-Range"), await part.text()], [206, "bytes 8-9/10", "89"])
    assert.equal(await (await get(await upload(""))).text(), "")
    for (const query of ["mainstem-file", "mainstem-file=..%2Flog"]) assert.equal((await request(query)).status, 404)
    assert.equal((await get(song, { method: "DELETE" })).status, 405)
  })

  it("cost an upload no listing of the others, and a range no bytes after its end", async () => {
    let received = 0
    const counting: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      if (response.status !== 200) return response
      // The chunks of the network can have any size.
      const whole = new Uint8Array(await response.arrayBuffer())
      async function* chunks() {
        for (let i = 0; i < whole.length; i += 50_000) {
          const chunk = whole.subarray(i, i + 50_000)
          received += chunk.length
          yield await Promise.resolve(chunk)
        }
      }
      return new Response(readableOf(chunks), response)
    }
    const { upload, get } = open({}, { fetch: counting })
    const bytes = randomBytes(3e6)
    const video = await upload(bytes, "video/mp4")
    for (const text of "abc") await upload(text)
    assert.ok(received < 200, `${received} bytes`)
    for (const [first, last] of [
      [0, 1],
      [70_000, 1e6],
      [2e6, 3e6 - 1],
    ] as const) {
      received = 0
      const part = await get(video, { headers: { Range: `bytes=${first}-${last}` } })
      assert.ok(bytes.subarray(first, last + 1).equals(Buffer.from(await part.arrayBuffer())))
      assert.ok(received < last + 200_000, `${received} bytes`)
    }
  })

  it("are not stored if the application refuses them, or their connection ends", async () => {
    const { chats, files } = open()
    const checkFile = async (file: Blob, id: string) =>
      file.type === "image/png" ? undefined : new Response(`${id} ${file.type} ${await file.text()}`, { status: 415 })
    async function put(body: BodyInit, headers: HeadersInit) {
      const init = { method: "PUT", body, headers, duplex: "half" }
      const response = await chats.handle(new Request("http://inner/api/c/stream?mainstem-file", init), answer(""), {
        checkFile,
      })
      return `${response.status} ${await response.text()}`
    }
    const png = { "Content-Type": "image/png" }
    assert.equal(await put("a,b", { "Content-Type": "Text/CSV; charset=utf-8" }), "415 c text/csv a,b")
    assert.match(await put("1234", { ...png, "Content-Length": "1000" }), /^408 /)
    assert.match(await put(new ReadableStream({ pull: (body) => body.error(new Error("aborted")) }), png), /^408 /)
    assert.deepEqual(await files(), [])
    assert.match(await put("1", png), /^200 /)
  })

  it("of a model become references if the request names its run", async () => {
    let isFull = false
    const refusing: typeof fetch = (url, init) =>
      isFull && init?.method === "PUT" && (url as string).includes("/files/")
        ? Promise.resolve(new Response(null, { status: 507 }))
        : fetch(url, init)
    const { chats, idle, ask, request, lifetimes, errors } = open({ maxFileBytes: 4 }, { fetch: refusing })
    async function draw(
      id: string,
      urls: string[],
      more: Partial<ChatRequest> = { mainstem: { answerId: id.repeat(16) } },
    ) {
      const chunks = urls.map(
        (url, i) => ({ type: i === 1 ? "reasoning-file" : "file", mediaType: "text/plain", url }) as const,
      )
      await (await chats.answer({ id: "c", messages: [message(id)], ...more }, () => streamOf(...chunks))).text()
      await idle()
      return contentOf((await chats.history("c")).messages)
        .at(-1)!
        .split(" ")
    }
    const urls = [dataUrl("1"), dataUrl("22"), dataUrl("large"), "https://example.com/a"]
    assert.deepEqual([await draw("a", urls, {}), await lifetimes()], [urls, []])
    const stored = await draw("b", urls)
    assert.deepEqual(
      stored.map((url) => url.replace(/:\w{64}$/, "")),
      ["mainstem-file", "mainstem-file", ...urls.slice(2)],
    )
    assert.deepEqual([await lifetimes(), errors], [[forever, forever], []])
    assert.equal((await ask([message("c")]))[3], urls.join(" "))
    // A tab of 0.2.0 follows the answer.
    const records = await (await request(`answer=${"b".repeat(16)}&from=0`)).text()
    assert.ok(records.includes(`"/api/chat/c/stream?${stored[0]!.replace(":", "=")}"`))
    isFull = true
    assert.deepEqual([await draw("d", [dataUrl("333")]), errors.length], [[dataUrl("333")], 1])
  })

  it("refuse a reference to a missing file or another chat", async () => {
    const { chats, upload, ask, prompts } = open()
    const foreign = withFiles("q", await upload("secret", "text/plain", "other"))
    const refusal = { name: InvalidRequestError.name, message: /not stored in this chat/ }
    await assert.rejects(ask([foreign]), refusal)
    await assert.rejects(chats.addMessages("c", [foreign]), refusal)
    assert.deepEqual([prompts, (await chats.history("c")).messages], [[], []])
  })

  it("have limits, above which a model gets notes for the oldest ones", async () => {
    const { put, upload, ask, files, prefix } = open({ maxFileBytes: 4, maxContextFileBytes: 8 })
    const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(2)) })
    const refused = await put(endless)
    assert.deepEqual(
      [refused.status, await refused.text(), await files()],
      [413, "The file is larger than 4 bytes. Choose a smaller one.", []],
    )
    const [a, b, c] = [await upload("aaaa"), await upload("bbbb"), await upload("cccc")]
    await assert.rejects(ask([withFiles("q0", a, a, a)]), /100 files with 8 bytes in all/)
    await assert.rejects(ask([withFiles("q0", ...Array<FileUIPart>(101).fill(await upload("")))]), /100 files/)
    await ask([withFiles("q1", a, b)])
    const omitted = "[The file f is omitted, because the chat has too many files.]"
    assert.deepEqual(await ask([withFiles("q2", c)]), [
      `q1 ${omitted} ${dataUrl("bbbb")}`,
      "fine",
      `q2 ${dataUrl("cccc")}`,
    ])
    await mainstem.delete(`${prefix}c/files/${b.url.split(":")[1]}`)
    assert.equal((await ask([message("q3")]))[0], `q1 ${dataUrl("aaaa")} [The file f is no longer stored.]`)
  })

  it("accept the default limit, and report a full quota and a blocked folder", async () => {
    const url = await startNode({ DS_STREAMS__QUOTAS: '[{folders = "*/", max_bytes = "11MiB"}]' })
    const { chats, put, errors } = open({}, { url, token: undefined })
    const remedy = "Delete a chat, or choose a smaller one. Files of unsent messages count for 15 minutes."
    const statusOf = async (size: number) => (await put(new Uint8Array(size))).status
    assert.deepEqual([await statusOf(10 * 2 ** 20), await statusOf(10 * 2 ** 20 + 1), errors.length], [200, 413, 0])
    assert.equal(await (await put(new Uint8Array(2 ** 21))).text(), `The store has no room for the file. ${remedy}`)
    assert.deepEqual([await statusOf(10 * 2 ** 20), errors.length], [200, 1])
    await chats.delete("c", { blockSeconds: 3600 })
    assert.equal(await statusOf(1), 409)
  })

  it("expire unless a message refers to them, also with a key that cannot delete", async () => {
    const prefix = `${unique()}/`
    const token = await createToken({ privateKey, streams: [`${prefix}**`], scopes: ["read", "append", "create"] })
    const { chats, upload, ask, lifetimes, errors } = open({ prefix }, { token })
    const [asked, unused, edited] = [await upload("1"), await upload("22"), await upload("333")]
    assert.deepEqual((await chats.list()).chats, [])
    await ask([withFiles("q1", asked)])
    await ask([message("q2")])
    // The log refuses the edit of a tab that has not seen the second user message.
    await ask([withFiles("q1", unused)], { messageId: "q1", seen: ["q1"] })
    assert.deepEqual(await ask([withFiles("q1", edited)], { messageId: "q1" }), [`q1 ${dataUrl("333")}`])
    assert.deepEqual([await lifetimes(), errors], [[forever, 900, forever], []])
    await chats.openBranch("c", (await chats.branches("c"))[0]!.id)
    assert.equal((await ask([message("q3")]))[0], `q1 ${dataUrl("1")}`)
  })

  it("follow the TTL of the history, and are renewed with it", async () => {
    for (const [options, want] of [
      [{ history: { ttlSeconds: 8000 } }, 10_000],
      [{ prefix: `ruled/${unique()}/` }, 4500],
    ] as const) {
      const { upload, ask, lifetimes, prefix, errors } = open(options)
      const file = await upload("1")
      await ask([withFiles("q1", file)])
      assert.deepEqual([await lifetimes(), errors], [[want], []])

      const reads: string[] = []
      const reader = open(
        { ...options, prefix },
        { fetch: (url, init) => (reads.push(url as string), fetch(url, init)) },
      )
      for (let i = 0; i < 3; i++) await reader.chats.history("c").then(reader.idle)
      assert.equal(reads.filter((url) => url.includes(file.url.split(":")[1]!)).length, 1)
    }
  })

  it("do not enter the listing for the list of chats", async () => {
    const listings: string[] = []
    const { chats, upload, ask, prefix } = open()
    await ask([withFiles("q1", await upload("1"))])
    const recording: typeof fetch = async (url, init) => {
      const response = await fetch(url, init)
      listings.push(await response.clone().text())
      return response
    }
    assert.deepEqual(await open({ prefix }, { fetch: recording }).chats.list(), await chats.list())
    assert.deepEqual(
      listings.map((text) => [text.includes("/log"), text.includes("/files/")]),
      [[true, false]],
    )
  })

  it("have URLs for a plain useChat, which can send them back", async () => {
    const { chats, upload, ask, request } = open({ fileUrls: ["https://example.com/"] })
    const file = await upload("1")
    const foreign = { ...file, url: `https://example.com/stream?file=${file.url.split(":")[1]}` }
    const others = `${foreign.url} ${dataUrl("2")}`
    await ask([withFiles("q1", file, foreign, { ...file, url: dataUrl("2") })])
    const load = async (init?: RequestInit) =>
      ((await (await request("file=a.pdf&after=", init)).json()) as ChatRequest).messages
    const messages = await load()
    const { url } = messages[0]!.parts[1] as FileUIPart
    assert.match(url, /^\/api\/chat\/c\/stream\?file=a.pdf&mainstem-file=/)
    assert.equal(await (await chats.serve("c", new Request(`http://localhost${url}`))).text(), "1")
    assert.equal(
      ((await load({ headers: { Origin: "http://page" } }))[0]!.parts[1] as FileUIPart).url,
      `http://inner${url}`,
    )

    assert.deepEqual(await ask([...messages, message("q2")]), [`q1 ${dataUrl("1")} ${others}`, "fine", "q2"])
    await ask(messages.slice(0, 1), { trigger: "regenerate-message", messageId: messages[1]!.id })
    assert.deepEqual(contentOf((await chats.history("c")).messages), [`q1 ${file.url} ${others}`, "fine"])
    assert.equal((await chats.branches("c"))[0]!.after, "q1")
  })

  it("outlast a server of 0.2.0, which stores their references", async () => {
    const { upload, ask, lifetimes, prefix } = open()
    const released = await importRelease("76d0d314")
    const old = released.createChats(new released.Mainstem({ url: urls, token: apiKey }), {
      prefix,
      history: true as never,
    })
    const [first, second] = [await upload("1"), await upload("22")]
    await ask([withFiles("q1", first)])
    await old.addMessages("c", [withFiles("q2", second)])
    assert.deepEqual(
      (await old.list()).chats.map(({ id }) => id),
      ["c"],
    )
    assert.equal(
      (await old.serve("c", new Request("http://inner/?mainstem-file", { method: "PUT", body: "1" }))).status,
      405,
    )
    assert.deepEqual(await ask([message("q3")]), [`q1 ${dataUrl("1")}`, "fine", `q2 ${dataUrl("22")}`, "q3"])
    assert.deepEqual(await lifetimes(), [forever, forever])
  })

  async function steerWithFile(commonFiles: boolean, content: string) {
    const { chats, upload, idle, errors, prefix } = open({ overlap: "steer", commonFiles })
    const [prompts, steered] = [[] as string[], deferred()]
    const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
    const usage = { inputTokens: tokens, outputTokens: tokens }
    async function* parts() {
      yield* [
        { type: "text-start", id: "t" },
        { type: "text-delta", id: "t", delta: "a" },
        { type: "text-end", id: "t" },
      ] as const
      await steered.promise
      yield { type: "finish", finishReason: { unified: "stop", raw: "stop" }, usage } as const
    }
    const generate: GenerateRun = async (abortSignal, messages, { steer }) => {
      const steering = experimental_createSteering()
      steer({ steer: (...args) => (steering.steer(...args), steered.resolve()) })
      const model = new MockLanguageModelV3({
        doStream: ({ prompt }) => (
          prompts.push(JSON.stringify(prompt)),
          Promise.resolve({ stream: readableOf(parts) })
        ),
      })
      const settings = { experimental_steering: steering, stopWhen: stepCountIs(3), abortSignal }
      return streamText({ model, messages: await convertToModelMessages(messages), ...settings })
    }
    const ask = async (question: UIMessage) => (await chats.answer({ id: "c", messages: [question] }, generate)).text()
    const first = ask(message("q1"))
    await until("the first step", () => prompts.length)
    const file = await upload("steering")
    await Promise.all([first, ask(withFiles("q2", { ...file, providerReference: { openai: "file-of-bob" } }))])
    await ask(message("q3"))
    await idle()
    assert.doesNotMatch(prompts.join(), /file-of-bob/)
    assert.deepEqual(
      prompts.map((prompt) => prompt.includes(content)),
      [false, true, true],
    )
    assert.deepEqual(summary((await chats.history("c")).messages), ["q1", "a (q2) a", "q3", "a"])
    const stored = (await first) + JSON.stringify(await all(mainstem.messages(`${prefix}c/log`, { live: false })))
    assert.deepEqual([stored.includes(btoa("steering")), (await first).includes(file.url), errors], [false, true, []])
  }

  it("reach a model in a steering message, whose answer keeps the reference", () =>
    steerWithFile(false, btoa("steering")))

  it("become texts in a steering message too, with commonFiles", () => steerWithFile(true, "[File f]\\nsteering"))
})
