// A server in its own process, which runs answers for frameworks.test.ts. It shares no memory with their readers.
import { setTimeout as sleep } from "node:timers/promises"
import { Mainstem } from "../../src/index.ts"
import "../times.ts"
import { frameworks, type Settings } from "./frameworks.ts"
import { slowFetch, tokenPause } from "./support.ts"

export interface Answer extends Settings {
  framework: keyof typeof frameworks
  id: string
  latencyMs: number
}

const options = { url: process.env.DS_URL!.split(","), token: process.env.DS_TOKEN }

process.on("message", (answer: Answer) => {
  async function* model(signal: AbortSignal) {
    signal.addEventListener("abort", () => process.send!(`aborted ${answer.id}`))
    for (let i = 0; !signal.aborted; i++) {
      yield `${i} `
      await sleep(tokenPause)
    }
  }
  const mainstem = new Mainstem({ ...options, fetch: slowFetch(answer.latencyMs) })
  // The tab that has asked goes away after the first token.
  const tokens = frameworks[answer.framework](mainstem, answer).ask(answer.id, model)[Symbol.asyncIterator]()
  void tokens.next().then(() => {
    process.send!(`started ${answer.id}`)
    return tokens.return?.()
  })
})
process.on("disconnect", () => process.exit())
