// Sources of chunks that stand for the answer of a model, or add to it.
import type { UIMessageChunk } from "ai"
import type { Puller } from "../../writer.ts"
import type { Files } from "../store/files.ts"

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

/** Stores the files in the chunks while `isWanted` holds, and returns the chunks with their references. */
export function withoutFiles(
  { next, cancel }: Puller<UIMessageChunk>,
  files: Files,
  isWanted: () => boolean,
): Puller<UIMessageChunk> {
  const pull = async (): ReturnType<typeof next> => {
    const result = await next()
    return result.done || !isWanted() ? result : { value: await files.extract(result.value) }
  }
  return { next: pull, cancel }
}
