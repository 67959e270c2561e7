// Tests the generator of docs/javascript-chats.md that checks the approval of an interrupted call.
import assert from "node:assert/strict"
import { isToolUIPart, type UIMessage, type UIMessageChunk } from "ai"
import type { GenerateRun } from "../../src/adapters/ai-sdk.ts"
import { withSite } from "./attempts.ts"
import { Device } from "./devices.ts"
import { say, summary } from "./pages.ts"
import { aborted, until } from "./support.ts"

const call = (toolCallId: string, toolName: string): UIMessageChunk => ({
  type: "tool-input-available",
  toolCallId,
  toolName,
  input: {},
})

/** The first server dies before it asks for the approval, and the second one while the approved tool runs. */
export function testOwnLoop(run: <T>(given: Record<string, unknown>) => Promise<T>): Promise<void> {
  const payments: string[] = []
  const prompts: string[] = []
  const pay = (_: unknown, { idempotencyKey }: { idempotencyKey: string }) => (payments.push(idempotencyKey), "paid")
  async function* agentLoop(signal: AbortSignal, messages: UIMessage[]) {
    prompts.push(summary(messages).at(-1)!)
    const state = messages.at(-1)!.parts.filter(isToolUIPart).at(-1)?.state
    if (state === "output-available") return yield* say("done")
    if (state === "approval-responded") payments.push("interrupted")
    else yield* [call("s", "search"), call("p", "pay")]
    await aborted(signal)
  }

  return withSite(async (site) => {
    const { generate } = await run<{ generate: GenerateRun }>({ pay, agentLoop })
    const first = site.add(generate)
    await site.ask(first)
    await site.stores('"toolName":"pay"')
    await site.crash(first)
    const second = await site.start(generate)
    await site.ended()
    const events = (await site.records()).flatMap((event) =>
      "toolCallId" in event ? [`${event.type} ${event.toolCallId}`] : [],
    )
    assert.deepEqual([events.slice(-2), payments], [["tool-approval-request p", "tool-output-error s"], []])

    const tab = new Device(site.fetch, { id: site.id })
    try {
      await tab.rests("q", "output-error approval-requested")
      void tab.chat.approve(tab.state.messages[1]!.parts.filter(isToolUIPart)[1]!.approval!.id, true)
      await until("the approved tool", () => payments.length)
      await site.crash(second)
      await site.start(generate)
      await tab.rests("q", "output-error output-available done")
    } finally {
      tab.close()
    }
    assert.deepEqual((await site.ended()).texts, ["q", "output-error output-available done"])
    assert.deepEqual(payments, ["interrupted", "p"])
    assert.deepEqual(prompts, ["q", "output-error approval-responded", "output-error output-available"])
  })()
}
