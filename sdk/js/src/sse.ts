// Parses server-sent events, from the nodes and from the routes of a chat.
import { createParser } from "eventsource-parser"
import { valuesOf } from "./streams.ts"

/** A server-sent event. */
export interface ServerEvent {
  type: string
  data: string
  id?: string | undefined
}

/** Yields the events that arrive together. */
export async function* eventsOf(response: Pick<Response, "body">, signal?: AbortSignal) {
  for await (const events of eventsPerChunk(response, signal)) if (events.length) yield events
}

/** Yields the text of whole events, for a client that cannot handle a cut. A comment keeps its connection alive. */
export async function* wholeEventsOf(response: Pick<Response, "body">, signal: AbortSignal) {
  const textOf = ({ id, type, data }: ServerEvent) =>
    `${id ? `id: ${id}\n` : ""}event: ${type}\n${data.replace(/(^|\n)(?=( ?))/g, "$1data:$2")}\n\n`
  for await (const events of eventsPerChunk(response, signal)) {
    yield new TextEncoder().encode(events.map(textOf).join("") || ":\n\n")
  }
}

// A data event waits for the control event that has its offset. After a cut between them, its data comes again.
async function* eventsPerChunk({ body }: Pick<Response, "body">, signal: AbortSignal | undefined) {
  const decoder = new TextDecoder()
  const events: ServerEvent[] = []
  const parser = createParser({ onEvent: ({ event = "message", data, id }) => events.push({ type: event, data, id }) })
  for await (const chunk of valuesOf(body!, signal)) {
    parser.feed(decoder.decode(chunk, { stream: true }))
    yield events.splice(0, events.length - Number(events.at(-1)?.type === "data"))
  }
}
