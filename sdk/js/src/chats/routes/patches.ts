// The changes that a page makes with a PATCH.
import { ConflictError, InvalidRequestError } from "../../errors.ts"
import { textWithin } from "../../streams.ts"
import { parseObject } from "../log/metadata.ts"
import type { Chat } from "../store/chat.ts"
import { claim } from "../store/claims.ts"
import { describe, openBranch } from "../store/history.ts"
import { responseOfView } from "./responses.ts"

export const missingText = "The chat does not exist."

const bodyBytesMax = 64 * 1024

/** Responds to a PATCH at the path of a chat. */
export async function patchChat(chat: Chat, request: Request): Promise<Response> {
  const body = await bodyOf(request)
  if (["branch", "metadata", "claim"].filter((key) => key in body).length !== 1) {
    throw new InvalidRequestError("The body is invalid. Send a JSON object with one of branch, metadata and claim.")
  }
  if ("metadata" in body)
    return responseOfChange(await describe(chat, { metadata: body.metadata, messageId: body.messageId }))
  try {
    if ("claim" in body) await claim(chat, body.claim, body.page)
    else await chat.change((log) => openBranch(chat, log, typeof body.branch === "string" ? body.branch : ""))
  } catch (error) {
    if (!(error instanceof ConflictError) || error.status) throw error
    return new Response(error.message, { status: 409 })
  }
  return responseOfView(undefined)
}

/** Responds to a PATCH at the path of the list. */
export async function patchListed(chat: Chat, request: Request): Promise<Response> {
  const { title, metadata } = await bodyOf(request)
  const changes = {
    ...(metadata !== undefined && { metadata }),
    ...((title !== undefined || metadata === undefined) && { title }),
  }
  return responseOfChange(await describe(chat, changes))
}

function responseOfChange(exists: boolean): Response {
  return exists ? responseOfView(undefined) : new Response(missingText, { status: 404 })
}

// A body that is too large or no JSON object has no fields.
async function bodyOf({ body }: Request): Promise<Record<string, unknown>> {
  const text = (await textWithin(body, bodyBytesMax)) ?? ""
  return parseObject(() => text) ?? {}
}
