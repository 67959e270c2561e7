import { readUIMessageStream, type UIMessage } from "ai"
import { OpenChat } from "./open-chat.ts"
import type { SharedChatOptions } from "./page-types.ts"

/** A chat that all devices of its user share, for a page without React. `useSharedChat` has the same behaviour. */
export class SharedChat<M extends UIMessage = UIMessage> extends OpenChat<M> {
  constructor(options: SharedChatOptions<M>) {
    super(options, () => Promise.resolve(readUIMessageStream))
  }
}
