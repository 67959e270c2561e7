// What `prepareStep` has changed in the messages of a step. Whole copies would grow with the square of the steps.
import type { ModelMessage } from "ai"
import { pack } from "./packing.ts"

export interface Edit {
  /** The number of messages that the function has got. */
  of: number
  /** Each is a new message, or the start and the end of a range of those messages. */
  pieces: (ModelMessage | [number, number])[]
}

/**
 * Returns a function that compares its messages with these, as they are now. `prepareStep` can change them in place.
 * `added` counts the characters of the new messages. It is 0 for a summary, which replaces at least twice as many.
 */
export function editorOf(messages: ModelMessage[]): (edited: ModelMessage[]) => { edit: Edit; added: number } {
  const keys = joined(messages).map(keyOf)
  const positions = new Map(keys.map((key, i) => [key, i]))
  return (edited) => {
    const pieces: Edit["pieces"] = []
    let added = 0
    let removed = keys.reduce((sum: number, key) => sum + lengthOf(key), 0)
    for (const message of joined(edited)) {
      const key = keyOf(message)
      const last = pieces.at(-1)
      const position = positions.get(key)
      if (position === undefined) added += lengthOf(key)
      else removed -= lengthOf(key)
      if (Array.isArray(last) && keys[last[1]] === key) last[1]++
      else pieces.push(position === undefined ? message : [position, position + 1])
    }
    return { edit: { of: keys.length, pieces }, added: 2 * added <= removed ? 0 : added }
  }
}

/** Returns `undefined` if the edit was made for other messages. */
export function applyEdit({ of, pieces }: Edit, messages: ModelMessage[]): ModelMessage[] | undefined {
  const all = joined(messages)
  return all.length === of ? pieces.flatMap((piece) => (Array.isArray(piece) ? all.slice(...piece) : piece)) : undefined
}

function keyOf(message: ModelMessage): unknown {
  return pack(message) ?? message
}

function lengthOf(key: unknown): number {
  return typeof key === "string" ? key.length : 0
}

// The loop has an approval and its result in two messages, and the stored answer in one. A model always gets one.
function joined(messages: ModelMessage[]): ModelMessage[] {
  const result: ModelMessage[] = []
  for (const message of messages) {
    const last = result.at(-1)
    if (last?.role === "tool" && message.role === "tool" && !last.providerOptions)
      result[result.length - 1] = { ...message, content: [...last.content, ...message.content] }
    else result.push(message)
  }
  return result
}
