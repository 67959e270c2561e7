// Checks what the application gives `createChatHandler` for one request.
import type { UIMessage } from "ai"
import { InvalidRequestError } from "../../errors.ts"
import { isFields } from "../format/fields.ts"
import type { ChatBody } from "../format/request.ts"
import type { HandleOptions } from "../routes/serve.ts"

/** The request of `node:http`. */
type Incoming = { readableDidRead?: boolean; rawBody?: unknown }

/** Returns what `getRequestListener` of @hono/node-server passes in its second argument. */
export function incomingOf([second]: unknown[]): Incoming | undefined {
  return (second as { incoming?: Incoming } | null | undefined)?.incoming
}

export function checkRequest(request: Request | undefined, incoming: Incoming | undefined): void {
  // `getRequestListener` takes the body from `rawBody`, if a parser has kept it there.
  if (incoming?.readableDidRead && !incoming.rawBody) {
    throw new InvalidRequestError("A middleware has read the body. Put the route of the chat before express.json().")
  }
  if (typeof request?.headers?.get === "function") return
  throw new InvalidRequestError(
    "The handler needs a Request. In Hono, pass c.req.raw. With node:http or Express, wrap the handler in " +
      "getRequestListener of @hono/node-server.",
  )
}

/** All sessions or cookies would have the same text as an object, and their users would share one folder. */
export function userOf(id: unknown): string | undefined {
  if (!id || typeof id === "string") return (id as string | undefined) || undefined
  throw new InvalidRequestError(`user has returned a value of the type ${typeof id}. Return the ID as a string.`)
}

export function handleOptionsOf(user: string, own: HandleOptions<UIMessage, object> = {}): HandleOptions {
  async function data(body: ChatBody): Promise<object> {
    const value: unknown =
      typeof own.data === "function" ? await (own.data as (body: ChatBody) => unknown)(body) : own.data
    // This is no mistake of the browser, so `handle` throws it.
    if (value !== undefined && !isFields(value)) throw new TypeError("The option data is invalid. Pass an object.")
    return { ...value, user }
  }
  return { ...own, data }
}
