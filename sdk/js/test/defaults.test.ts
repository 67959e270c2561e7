// The chats are safe without options.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import type { UIMessage } from "ai"
import table from "../../chat-defaults.json" with { type: "json" }
import cases from "../../user-messages.json" with { type: "json" }
import { ChatList, createChats, SharedChat } from "../src/adapters/ai-sdk.ts"
import { createResumableStreamContext } from "../src/adapters/resumable-stream.ts"
import { defaults } from "../src/chats/format/options.ts"
import { withSite, Worker } from "./public/attempts.ts"
import { connect } from "./public/cluster.ts"
import { handlerOf } from "./public/devices.ts"
import { answer, openServer, question } from "./public/pages.ts"
import { timeout, unique, until } from "./public/support.ts"

describe("the defaults of chats", { concurrency: true, timeout }, () => {
  it("are those of both packages", () => assert.deepEqual(defaults, table))

  it("need a folder and a user, and refuse to trust the browser", () => {
    for (const options of [undefined, {}, { prefix: "" }, { prefix: "users/1" }])
      assert.throws(() => createChats(connect(), options as never), /prefix is missing or invalid/)
    assert.throws(() => createResumableStreamContext(connect(), { prefix: "users/1" }), /slash at its end/)
    for (const more of [{ context: "page" }, { history: false }, { direct: true }])
      assert.throws(() => createChats(connect(), { prefix: "a/", ...more } as never), /resumable-stream/)
    assert.throws(() => new SharedChat({ id: "c" } as never), /user is missing/)
    assert.throws(() => new ChatList({} as never), /user is missing/)
  })

  it(
    "continue no run of another application in the same folder",
    withSite(async (site) => {
      const [worker, other] = [new Worker(), new Worker()]
      const [first, gate] = [site.add(worker.generate), worker.at("text 2")]
      await site.ask(first)
      await gate.reached
      await first.runs.handOver({ graceSeconds: 0 })
      const foreign = await site.start(other.generate, { prefix: `${unique()}/` })
      let hasRead = false
      foreign.freezesAt = (request) => (
        (hasRead ||= request.includes(site.folder) && request.includes("before=")),
        false
      )
      await until("the read of the lease", () => hasRead)
      await foreign.runs.idle()
      assert.deepEqual([other.prompts.length, (await site.leases()).map(({ closed }) => closed)], [0, [true]])
      await assert.rejects(site.chats.answer(question("d", "q"), foreign.runs), /are outside/)
      await site.start(worker.generate)
      assert.equal((await site.ended()).outcomes, undefined)
    }),
  )

  it("refuse a file URL in chats.start, and take it from addMessages", async () => {
    const [id, { chats, idle }] = [unique(), openServer()]
    const parts = [{ type: "file", mediaType: "image/png", url: "s3://bucket/a.png" } as const]
    const messages = [{ id: "q", role: "user" as const, parts }]
    await assert.rejects(chats.start({ id, messages }, answer("a")), /list the URL in fileUrls/)
    await idle()
    await chats.addMessages(id, messages)
    assert.deepEqual((await chats.history(id)).messages, messages)
  })

  for (const [name, one] of Object.entries<{ type: string; hex: string; model?: string | null; refused?: string }>(
    cases.attachments,
  )) {
    for (const isUpload of [true, false]) {
      it(`handle ${name} as ${isUpload ? "an upload" : "a data URL"}`, async () => {
        const [id, bytes, { chats, idle }] = [unique(), Buffer.from(one.hex, "hex"), openServer()]
        let got: UIMessage["parts"][number] | undefined
        const send = handlerOf(chats, (_, messages) => ((got = messages[0]!.parts[0]), answer("a")()))
        const put = { method: "PUT", headers: { "Content-Type": one.type }, body: bytes }
        let response = isUpload
          ? await send(`/api/chat/${id}/stream?mainstem-file`, put)
          : Response.json({ url: `data:${one.type};base64,${bytes.toString("base64")}` })
        if (response.ok) {
          const file = { type: "file", mediaType: one.type, filename: "a", ...((await response.json()) as object) }
          const body = JSON.stringify({ id, messages: [{ id: "q", role: "user", parts: [file] }] })
          response = await send("/api/chat", { method: "POST", body })
        }
        const text = await response.text().finally(idle)
        if (one.refused) assert.deepEqual([response.status, text.includes(one.refused), got], [400, true, undefined])
        else assert.equal(got!.type === "text" ? got!.text : null, one.model)
      })
    }
  }
})
