// `SharedChat`, the public name of a handle.
import type { UIMessage } from "ai"
import { ChatHandle } from "./chat-handle.ts"

/** A chat that all devices of its user share, for a web page without React. `useSharedChat` has the same behaviour. */
export class SharedChat<M extends UIMessage = UIMessage> extends ChatHandle<M> {}
