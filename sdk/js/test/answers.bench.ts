// The application that writes paced answers for test/bench. The argument is the index.ts of a version of the package.
//
// The first line of the input is a Plan, and the application responds when the streams exist. The second line is the
// start in Unix milliseconds, and it responds when the streams are closed. It ends with its input.
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { pathToFileURL } from "node:url"
import type * as sdk from "../src/index.ts"

interface Answer {
  name: string
  /** The time from the start to the first token. */
  firstMs: number
  /** JSON texts. */
  tokens: string[]
}

interface Plan {
  urls: string[]
  answers: Answer[]
  intervalMs: number
}

const { Mainstem } = (await import(pathToFileURL(process.argv[2]!).href)) as typeof sdk
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
const nextLine = async (): Promise<unknown> => JSON.parse((await lines.next()).value as string)

const { urls, answers, intervalMs } = (await nextLine()) as Plan

async function* model({ firstMs, tokens }: Answer, startMs: number): AsyncGenerator<unknown> {
  for (const [index, token] of tokens.entries()) {
    const waitMs = startMs + firstMs + index * intervalMs - performance.now()
    if (waitMs > 0) await sleep(Math.ceil(waitMs))
    yield JSON.parse(token)
  }
}

const mainstem = new Mainstem({ url: urls })
const writers = await Promise.all(answers.map(({ name }) => mainstem.writer(name, { ttlSeconds: 86400 })))
console.log("created")
const startMs = ((await nextLine()) as number) - performance.timeOrigin
await Promise.all(answers.map((answer, index) => writers[index]!.pipe(model(answer, startMs))))
console.log("closed")
