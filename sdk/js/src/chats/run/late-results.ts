// The results of tools that go on after a stop. The AI SDK drops them with its abort, and the model would run the tool
// again.
//
// A late result is also kept without `createRuns`. The model gets it only with the context of the store, and only from
// the tools of `run.prepare` or from a generator. A tool that yields its results has no late result, because its last
// one can be a fragment.
import type { ToolSet, UIMessageChunk } from "ai"
import { noop, within } from "../../streams.ts"
import { answerTimes } from "../../times.ts"
import type { Puller } from "../../writer.ts"
import type { Late } from "../format/open-calls.ts"
import { endedCallOf } from "../format/progress.ts"
import { type Execute, withFields } from "./prepare.ts"

export class LateResults {
  /** The approved calls of the message that the run continues. */
  approved: string[] = []
  // The results of the current step. A stop can also catch one between its tool and the stream.
  readonly #results = new Map<string, UIMessageChunk>()
  readonly #work = new Set<Promise<unknown>>()

  get state(): Late {
    return { results: [...this.#results.values()], approved: this.approved, isRunning: this.#work.size > 0 }
  }

  /** Waits for the running tools, but not for long. It returns the final state. */
  async settle(): Promise<Late> {
    await within(answerTimes.resultMs, Promise.all(this.#work))
    return { ...this.state, isRunning: false }
  }

  /** Returns tools that report their results here. An error is none, because the abort can have caused it. */
  watch<T extends ToolSet>(tools: T): T {
    const watched = Object.entries(tools).map(([name, tool]) => {
      const execute = tool.execute?.bind(tool) as Execute | undefined
      if (!execute) return [name, tool]
      const reporting: Execute = (input, options) => {
        const result = execute(input, options)
        const keep = (output: unknown) => {
          const { toolCallId } = options
          const dynamic = tool.type === "dynamic" || undefined
          this.#results.set(toolCallId, { type: "tool-output-available", toolCallId, output: output ?? null, dynamic })
        }
        if (Symbol.asyncIterator in Object(result))
          return outputsOf(result as AsyncIterable<unknown>, options.abortSignal, keep)
        const output = Promise.resolve(result)
        this.#add(output.then(keep))
        return output
      }
      return [name, withFields(tool, { execute: reporting })]
    })
    return Object.fromEntries(watched) as T
  }

  /** Returns the same chunks. A generator runs its tool while its next chunk is due. */
  follow({ next, cancel }: Puller<UIMessageChunk>): Puller<UIMessageChunk> {
    const open = new Set<string>()
    let isFirst = true
    const note = (chunk: UIMessageChunk | undefined) => {
      if (!chunk || chunk.type === "start-step" || chunk.type === "abort") open.clear()
      if (chunk?.type === "start-step") this.#results.clear()
      if (chunk?.type === "tool-approval-request" && !chunk.isAutomatic) open.delete(chunk.toolCallId)
      if (chunk?.type === "tool-input-available") {
        open.add(chunk.toolCallId)
        this.#results.delete(chunk.toolCallId)
      }
      const ended = chunk && endedCallOf(chunk)
      if (ended !== undefined && open.delete(ended) && chunk!.type === "tool-output-available")
        this.#results.set(ended, { ...chunk! })
    }
    const pull: typeof next = () => {
      if (isFirst) for (const id of this.approved) open.add(id)
      isFirst = false
      const pulled = next().then((result) => {
        note(result.done ? undefined : result.value)
        return result
      })
      if (open.size) this.#add(pulled)
      return pulled
    }
    return { next: pull, cancel }
  }

  #add(work: Promise<unknown>): void {
    const done: Promise<unknown> = work.catch(noop).then(() => this.#work.delete(done))
    this.#work.add(done)
  }
}

// A subagent ends its outputs at the abort without an error, so its last one can be a fragment.
async function* outputsOf(
  outputs: AsyncIterable<unknown>,
  signal: AbortSignal | undefined,
  keep: (output: unknown) => void,
): AsyncGenerator<unknown, void> {
  let last
  for await (last of outputs) yield last
  if (!signal?.aborted) keep(last)
}
