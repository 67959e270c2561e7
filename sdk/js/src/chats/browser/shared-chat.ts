// `SharedChat`, the public name of a handle.
import type { UIMessage } from "ai"
import { ChatHandle } from "./chat-handle.ts"

/**
 * A chat that all devices of its user share, for a web page without React. The class has the options and
 * the actions of `useSharedChat`. It sends no request before the first subscription or action.
 *
 * ```ts
 * import { SharedChat } from "@mainstem/sdk/ai-sdk"
 *
 * const chat = new SharedChat({ id, user, tools: { language: () => navigator.language } })
 * const unsubscribe = chat.subscribe((state) => show(state.messages))
 * await chat.send({ text: "Hi" })
 * ```
 */
export class SharedChat<M extends UIMessage = UIMessage> extends ChatHandle<M> {}
