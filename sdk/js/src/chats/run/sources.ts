// Sources of chunks that stand for the answer of a model, or add to it.
import type { UIMessageChunk } from "ai"
import { sleep, within } from "../../streams.ts"
import { times } from "../../times.ts"
import type { Puller } from "../../writer.ts"
import { Previews } from "../format/previews.ts"

export function sourceOf(chunks: UIMessageChunk[]): Puller<UIMessageChunk> {
  const values = chunks.values()
  return { next: () => Promise.resolve(values.next()), cancel: () => Promise.resolve() }
}

export function lazily(source: Promise<Puller<UIMessageChunk>>): Puller<UIMessageChunk> {
  return { next: async () => (await source).next(), cancel: async (reason) => (await source).cancel(reason) }
}

/** Adds the chunk start if the source does not begin with it. */
export function withStart({ next, cancel }: Puller<UIMessageChunk>): Puller<UIMessageChunk> {
  let pull = async (): ReturnType<typeof next> => {
    const first = await next()
    pull = next
    if (first.done || first.value.type === "start") return first
    pull = () => {
      pull = next
      return Promise.resolve(first)
    }
    return { value: { type: "start" } }
  }
  return { next: () => pull(), cancel }
}

/** Lets large preliminary results leave less often. `onHeld` is called for each one that does not leave at once. */
export function withFewerPreviews(
  { next, cancel }: Puller<UIMessageChunk>,
  onHeld: () => void,
): Puller<UIMessageChunk> {
  const previews = new Previews()
  let leaving: UIMessageChunk[] = []
  let pulled: ReturnType<typeof next> | undefined
  let isDone = false
  let held = 0
  // A source goes on when it is pulled, so no pull begins before the caller has taken each event that has left.
  const pull = async (): ReturnType<typeof next> => {
    while (!leaving.length && !isDone) {
      const { dueAt } = previews
      if (dueAt !== undefined) {
        leaving = previews.take(performance.now())
        if (leaving.length) break
        pulled ??= next()
        if (!(await within(Math.max(0, Math.min(dueAt - performance.now(), times.outageMs)), pulled))) continue
      }
      const result = await (pulled ?? next())
      pulled = undefined
      isDone = !!result.done
      leaving = result.done ? previews.take(Infinity) : previews.add(result.value, performance.now())
      if (leaving.length || isDone) break
      onHeld()
      // A source that never waits would keep timers and responses from running.
      if (++held % 256 === 0) await sleep(0)
    }
    return leaving.length ? { value: leaving.shift()! } : { done: true }
  }
  return { next: pull, cancel }
}

/** Stores the files in the chunks while `isWanted` holds, and returns the chunks with their references. */
export function withoutFiles(
  { next, cancel }: Puller<UIMessageChunk>,
  extract: (chunk: UIMessageChunk) => Promise<UIMessageChunk>,
  isWanted: () => boolean,
): Puller<UIMessageChunk> {
  const pull = async (): ReturnType<typeof next> => {
    const result = await next()
    return result.done || !isWanted() ? result : { value: await extract(result.value) }
  }
  return { next: pull, cancel }
}
