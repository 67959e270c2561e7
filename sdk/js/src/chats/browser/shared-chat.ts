// `SharedChat`. Unlike the hook, it imports the package `ai` at once.
import { readUIMessageStream, type UIMessage } from "ai"
import { ChatHandle } from "./chat-handle.ts"
import type { SharedChatOptions } from "./interface.ts"

/** A chat that all devices of its user share, for a web page without React. `useSharedChat` has the same behaviour. */
export class SharedChat<M extends UIMessage = UIMessage> extends ChatHandle<M> {
  constructor(options: SharedChatOptions<M>) {
    super(options, () => Promise.resolve(readUIMessageStream))
  }
}
