// The names and messages of the streams. The server writes them, and the page reads them from the nodes.
import { path } from "@mainstem/sdk/browser"

/** All chats and answers of a user are in one folder, so one pattern permits them, and one request erases them. */
export const folderOf = (user: string) => path`users/${user}/`
export const chatsOf = (user: string) => path`users/${user}/chats/`

/** The history of a chat, which consists of `Entry` values. */
export const chatOf = (user: string, chat: string) => path`users/${user}/chats/${chat}`

/** One answer, which consists of `Token` values. It is a stream of its own, because a stop or a lease closes it. */
export const answerOf = (user: string, id: string) => path`users/${user}/answers/${id}`

/** A complete answer has no `end`. */
export interface Token {
  text: string
  end?: "stopped" | "failed"
}

/** A question and its answer have the same ID. The answer enters the history when it has ended. */
export interface Entry extends Token {
  role: "user" | "assistant"
  id: string
}

/** The response of /api/session. `model` is null for the scripted model. */
export interface Session {
  user: string
  name: string
  streamsUrl: string
  model: string | null
}

export function join(tokens: Token[]): Token {
  return { text: tokens.map((token) => token.text).join(""), end: tokens.at(-1)?.end }
}
