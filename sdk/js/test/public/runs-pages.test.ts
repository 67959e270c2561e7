// @tier release
// What each kind of tab shows of a run that changes its server.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { DefaultChatTransport, type UIMessage, type UIMessageChunk } from "ai"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { setTimes } from "../times.ts"
import { withSite, Worker } from "./attempts.ts"
import { Device, recording } from "./devices.ts"
import { answer, openPage, plain, say, summary } from "./pages.ts"
import { valuesOf } from "./streams.ts"
import { aborted, range, streamOf, timeout, until } from "./support.ts"

const whole = ["q", "step 1 output-available step 2 output-available done"]

const shows = (page: { messages: UIMessage[] }, ...want: string[]) =>
  until(want.join(), () => summary(page.messages).join() === want.join()).catch(() =>
    assert.deepEqual(summary(page.messages), want),
  )

describe("a tab with a run that continues", { concurrency: 4, timeout }, () => {
  it(
    "gets each result once in thirteen hand-overs, and again only if it cannot use a reference",
    withSite(async (site) => {
      const generate: GenerateRun = async function* (signal, _, run) {
        const toolCallId = `${run.attempt}`
        yield { type: "start-step" }
        yield { type: "tool-input-available", toolCallId, toolName: "read", input: {} }
        yield { type: "tool-output-available", toolCallId, output: `page-${run.attempt}.` }
        yield { type: "finish-step" }
        await aborted(signal)
      }
      const tabOf = (send = site.fetch) => {
        const network = recording(send)
        const device = new Device(network.fetch, { id: site.id })
        const outputs = () => device.state.messages[1]?.parts.flatMap((part) => ("output" in part ? [part.output] : []))
        return { device, outputs, copies: () => network.received.split("page-1.").length - 1 }
      }
      // This tab gets the references of a server with other rules for the kept events.
      const withWrongReferences: typeof fetch = async (url, init) => {
        const response = await site.fetch(url, init)
        const change = new TransformStream<Uint8Array, Uint8Array>({
          transform: (bytes, out) => out.enqueue(Buffer.from(Buffer.from(bytes).toString().replace('"of":', '"of":9'))),
        })
        return response.body ? new Response(response.body.pipeThrough(change), response) : response
      }
      const pages = (count: number) => range(1, count + 1).map((number) => `page-${number}.`)
      let server = site.add(generate)
      const tabs = [tabOf(), tabOf(), tabOf(withWrongReferences)]
      const show = (count: number) =>
        until(`${count} results`, () => tabs.every(({ outputs }) => `${outputs()?.join()}` === pages(count).join()))
      try {
        void tabs[0]!.device.chat.send({ text: "q" })
        for (const count of range(1, 14)) {
          await show(count)
          const next = await site.start(generate)
          await server.runs.handOver({ graceSeconds: 0 })
          server.freeze()
          server = next
        }
        tabs.push(tabOf())
        await show(14)
        const [asker, follower, confused, late] = tabs.map(({ copies }) => copies())
        assert.deepEqual([asker, follower, late], [1, 1, 1])
        assert.ok(confused! >= 14, `${confused}`)
      } finally {
        for (const { device } of tabs) device.close()
      }
    }),
  )

  it(
    "gets few of the large preliminary results of a subagent, as the store does",
    withSite(async (site) => {
      setTimes({ previewMsPerKiB: timeout })
      const result = { type: "tool-output-available", toolCallId: "c" } as const
      site.add(async function* () {
        const chunks = streamOf<UIMessageChunk>(
          { type: "tool-input-available", toolCallId: "c", toolName: "research", input: {} },
          ...range(0, 600).map((i) => ({ ...result, output: `${i}`.padEnd(20_000), preliminary: true })),
          { ...result, output: "done" },
          ...say("end"),
        )
        yield* valuesOf(chunks)
      })
      const network = recording(site.fetch)
      const asker = new Device(network.fetch, { id: site.id })
      try {
        await asker.chat.send({ text: "q" })
        await asker.rests("q", "output-available end")
        const counts = [network.received, JSON.stringify(await site.records())].map(
          (text) => text.split('"preliminary":true').length - 1,
        )
        assert.deepEqual(counts, [2, 2])
      } finally {
        asker.close()
      }
    }),
  )

  it(
    "has one message that goes on, although it was ahead of the store",
    withSite(async (site) => {
      // The tab gets more tokens than the next attempt has records.
      const generate: GenerateRun = async function* (signal, _, run) {
        if (run.attempt > 1) yield* say("new")
        else {
          yield* say("kept")
          await run.save()
          first.freezesAt = () => true
          first.routes.fail = () => {}
          for (let i = 0; i < 9; i++) yield* say("x")
        }
        await aborted(signal)
      }
      const first = site.add(generate)
      const { fail } = first.routes
      const network = recording(site.fetch)
      const asker = new Device(network.fetch, { id: site.id })
      const seen = new Set<string>()
      const unsubscribe = asker.chat.subscribe(() => seen.add(asker.texts[1] ?? ""))
      try {
        void asker.chat.send({ text: "q" })
        await asker.shows("q", `kept${" x".repeat(9)}`)
        await site.start(generate)
        seen.clear()
        await site.crash(first)
        fail()
        await asker.shows("q", "kept new")
        assert.ok(
          [...seen].every((text) => text.startsWith("kept")),
          [...seen].join("|"),
        )
        assert.deepEqual(Object.values(asker.state.attempts), [2])
        await asker.chat.stop()
        await asker.rests("q", "kept new")
        const { messages, attempts } = await site.ended()
        assert.deepEqual(plain([asker.state.messages, asker.state.attempts]), plain([messages, attempts]))
        assert.ok(!network.received.includes('"ann"'))
      } finally {
        unsubscribe()
        asker.close()
      }
    }),
  )

  for (const ending of ["crash", "hand-over"]) {
    it(
      `takes back the unfinished step in useChat after a ${ending}`,
      withSite(async (site) => {
        const worker = new Worker()
        const [first, gate, last] = [site.add(worker.generate), worker.at("text 2"), worker.at("text 3")]
        const second = await site.start(worker.generate)
        const other = new Device(second.routes.fetch, { id: site.id })
        try {
          await site.ask(first)
          await gate.reached
          await other.shows("q", "step 1 output-available step ")
          const resumed = openPage({
            id: site.id,
            messages: other.state.messages.slice(0, 1),
            transport: new DefaultChatTransport({ fetch: second.routes.fetch }),
          })
          const read = resumed.resumeStream()
          await shows(resumed, "q", "step 1 output-available step ")
          await (ending === "crash" ? site.crash(first) : first.runs.handOver({ graceSeconds: 0 }))
          await shows(resumed, "q", "step 1 output-available step 2 output-available do")
          last.open()
          await Promise.all([read, other.rests(...whole)])
          const { messages } = await site.ended()
          for (const tab of [resumed, other.state])
            assert.deepEqual(plain([tab.messages, tab.error ?? null]), plain([messages, null]))
        } finally {
          other.close()
        }
      }),
    )
  }

  it(
    "gets an error in a plain useChat that has asked",
    withSite(async (site) => {
      const worker = new Worker()
      const [first, gate] = [site.add(worker.generate), worker.at("text 2")]
      const page = openPage({
        id: site.id,
        transport: new DefaultChatTransport({ fetch: first.routes.fetch }),
      })
      const sent = page.sendMessage({ text: "q" })
      await gate.reached
      await shows(page, "q", "step 1 output-available step ")
      await first.runs.handOver({ graceSeconds: 0 })
      const second = await site.start(worker.generate)
      await sent
      await site.ended()
      assert.match(page.error!.message, /continues on another server/)
      await second.runs.handOver()
      await site.chats.delete(site.id)
    }),
  )

  for (const moment of [
    "before its request is finished",
    "before it starts",
    "while it runs",
    "while it runs, and repeats an idempotent call",
  ]) {
    const [isRunning, isRepeated] = [moment.startsWith("while"), moment.includes("repeats")]
    it(
      `uses an approval once if the server ends ${moment}`,
      withSite(async (site) => {
        const worker = Object.assign(new Worker(), { needsApproval: true, idempotent: isRepeated ? ["work"] : [] })
        const [first, gate] = [site.add(worker.generate), worker.at("tool 1")]
        const device = new Device(site.fetch, { id: site.id })
        try {
          if (moment.includes("request")) first.freezesAt = (request) => request.includes('"finish"')
          void device.chat.send({ text: "q" })
          if (moment.includes("request")) await site.stores("tool-approval-request").then(() => site.crash(first))
          await site.start(worker.generate)
          await device.rests("q", "step 1 approval-requested")
          await site.ended()
          assert.equal(worker.prompts.length, 1)
          if (moment === "before it starts") await first.runs.handOver()
          if (!isRunning) gate.open()
          const part = device.state.messages[1]!.parts.find((part) => "approval" in part)!
          await device.chat.approve((part as { approval: { id: string } }).approval.id, true)
          if (isRunning) await gate.reached.then(() => site.crash(first))
          await device.rests("q", `step 1 ${isRunning && !isRepeated ? "output-error" : "output-available"} done`)
          assert.deepEqual(
            [plain(device.state.messages), worker.calls],
            [plain((await site.ended()).messages), isRepeated ? ["c1", "c1"] : ["c1"]],
          )
        } finally {
          device.close()
        }
      }),
    )
  }

  it(
    "ends its waiting request with the hand-over",
    withSite(async (site) => {
      const first = site.add(answer("a"), { pollSeconds: 25 })
      const poll = first.routes.fetch(`/api/chat/${site.id}/stream?after=none&changes=1`)
      await first.runs.handOver()
      assert.equal((await poll).status, 204)
    }),
  )
})
