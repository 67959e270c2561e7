// Decides which tab runs an open call of a browser's tool. A claim is an empty stream with a TTL, so the clock of the
// nodes ends it, and its renewals neither grow the log nor wake other tabs. Its content type names the tab, so one PUT
// creates it, renews it or is refused. To read the holder from the stream would renew the claim of a tab that is gone.
import { ConflictError, InvalidRequestError } from "../../errors.ts"
import { callsAwaitingBrowser } from "../log/browser-input.ts"
import type { Log } from "../log/log.ts"
import { deletedIds, lastNodes } from "../log/tree.ts"
import type { Chat } from "./chat.ts"

const claimSeconds = 15

/** Takes or renews the claim. It throws a `ConflictError` if another tab has it, or if the call needs no result. */
export async function claim(chat: Chat, toolCallId: unknown, tab: unknown): Promise<void> {
  if (typeof toolCallId !== "string" || typeof tab !== "string" || !/^[\w-]{1,64}$/.test(tab)) {
    throw new InvalidRequestError(
      "The claim is invalid. Pass the ID of a tool call, " +
        "and a tab ID of 1 to 64 letters, digits, - or _ in the field page.",
    )
  }
  const findName = () => chat.read((log) => nameOf(chat, log, toolCallId))
  const hex = [...tab].map((character) => character.charCodeAt(0).toString(16)).join("") // A content type has no case.
  const headers = { "Content-Type": `application/vnd.mainstem.claim.${hex}` }
  await chat.mainstem.create(await findName(), { ttlSeconds: claimSeconds, headers }).catch((error: unknown) => {
    const isTaken = error instanceof ConflictError && error.reason === "CONFIG_MISMATCH"
    throw isTaken ? new ConflictError("Another tab runs this tool call.") : error
  })
  // The claim of another tab can have expired after that tab has stored its result.
  await findName()
}

// The ID of a call can be long, and a later answer can use it again. So the name has its place in the chat.
async function nameOf(chat: Chat, log: Log, toolCallId: string): Promise<string> {
  const isFollowed = (await chat.runs.end(log)) && !!log.state.waiting
  const [node] = await lastNodes(log, 1)
  const isOpen = node && !isFollowed && !(await deletedIds(log)).has(node.id)
  const index = isOpen ? (await callsAwaitingBrowser(node)).get(toolCallId) : undefined
  if (index === undefined) throw new ConflictError("The chat does not wait for a result of this tool call.")
  return `${chat.folder}claims/${node!.first}-${index}`
}
