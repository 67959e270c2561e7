// Runs the examples of docs/guides/sessions.md with the real SDKs. Each turn has a new client and an empty disk.
import assert from "node:assert/strict"
import { once } from "node:events"
import { mkdtempSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import type { Options, SDKResultSuccess } from "@anthropic-ai/claude-agent-sdk"
import { Agent, OpenAIProvider, setTracingDisabled } from "@openai/agents"
import { connect, directory } from "./cluster.ts"
import { unique } from "./support.ts"

type Run = <T>(given: Record<string, unknown>) => Promise<T>

export async function testClaudeExample(run: Run): Promise<void> {
  const ask = async (...args: unknown[]) => {
    const home = mkdtempSync(join(directory, "claude-"))
    const model = { ANTHROPIC_BASE_URL: "http://127.0.0.1:1", ANTHROPIC_API_KEY: "dummy", DISABLE_TELEMETRY: "1" }
    const settings: Options = {
      pathToClaudeCodeExecutable: join(import.meta.dirname, "claude-program.mjs"),
      env: { PATH: process.env.PATH, HOME: home, CLAUDE_CONFIG_DIR: home, ...model },
    }
    const example = await run<{ ask: (...args: unknown[]) => Promise<SDKResultSuccess> }>({
      mainstem: connect(),
      settings,
    })
    return example.ask(...args)
  }
  const user = unique()
  const { session_id } = await ask(user, "one")
  assert.equal((await ask(user, "two", session_id)).result, "one two")
  assert.equal((await ask(user, "three", session_id)).result, "one two three")
}

export async function testOpenAIExample(run: Run): Promise<void> {
  setTracingDisabled(true)
  // The answer is the number of messages that the model has got.
  const server = createServer((request, response) => {
    void json(request).then((body) => {
      const message = { role: "assistant", content: `${(body as { messages: unknown[] }).messages.length}` }
      response
        .setHeader("Content-Type", "application/json")
        .end(JSON.stringify({ id: unique(), choices: [{ message }] }))
    })
  }).listen(0, "127.0.0.1")
  await once(server, "listening")
  try {
    const baseURL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const model = await new OpenAIProvider({ baseURL, apiKey: "dummy", useResponses: false }).getModel("mock")
    const assistant = new Agent({ name: "assistant", model })
    const ask = async (...args: string[]) =>
      (await run<{ ask: (...args: string[]) => Promise<string> }>({ mainstem: connect(), assistant })).ask(...args)
    const [ada, bob] = [unique(), unique()]
    const answers = [await ask(ada, "a/1", "Hi"), await ask(ada, "a/1", "Hi"), await ask(bob, "a/1", "Hi")]
    assert.deepEqual(answers, ["1", "3", "1"])
  } finally {
    server.close().closeAllConnections()
  }
}
