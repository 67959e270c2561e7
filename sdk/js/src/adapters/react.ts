"use client"
// A program that uses only the list need not have the package `ai`, so no file of the hooks imports a value from it.
// eslint-disable-next-line @typescript-eslint/ban-ts-comment
/** @ts-ignore A program that uses only `useChatList` need not have the package. */
import type { UIMessage } from "ai"
import { useEffect, useMemo, useRef, useState, useSyncExternalStore } from "react"
import { ChatHandle } from "../chats/browser/chat-handle.ts"
import { ChatList, type ChatListOptions, type ChatListState } from "../chats/browser/chat-list.ts"
import type { SharedChatActions, SharedChatOptions, SharedChatState } from "../chats/browser/interface.ts"

export type { ChatListOptions, ChatListState } from "../chats/browser/chat-list.ts"
export type { ChatState, ListedChat } from "../chats/format/views.ts"
export type {
  AskOptions,
  FailedAction,
  NewQuestion,
  PageTool,
  PendingAction,
  SharedChatActions,
  SharedChatOptions,
  SharedChatState,
  SharedChatStatus,
  ToolOutput,
} from "../chats/browser/interface.ts"

const loading: ChatListState = { chats: undefined, hasMore: false, error: undefined }

/**
 * Returns the state and the actions of one chat, and follows what all devices do in it. It needs the types
 * of the package `ai`.
 *
 * ```ts
 * const { messages, status, send, stop } = useSharedChat({ id, user })
 * ```
 *
 * The hook sends only the new message, and the model gets the others from the history.
 */
export function useSharedChat<M extends UIMessage = UIMessage>(
  options: SharedChatOptions<M>,
): SharedChatState<M> & SharedChatActions<M> {
  const { id, user, api } = options
  const { chat, first, setOptions } = useMemo(() => open(options), [id, user, api])
  // An action of the chat before can still be on its way, so each chat keeps its own options.
  useEffect(() => setOptions(options))
  const state = useSyncExternalStore(
    chat.subscribe,
    () => chat.state,
    () => first,
  )
  const { send, stop, edit, regenerate, approve, addToolOutput, showVersion, setMetadata, loadOlder, loadFile } = chat
  return {
    ...state,
    send,
    stop,
    edit,
    regenerate,
    continueAnswer: chat.continueAnswer,
    approve,
    addToolOutput,
    showVersion,
    setMetadata,
    loadOlder,
    loadFile,
  }
}

/**
 * Returns the chats of the user, the one with the newest message first, and follows their changes on all
 * devices. It does not need the package `ai`.
 *
 * ```ts
 * const { chats, hasMore, error } = useChatList({ user })
 * ```
 */
export function useChatList(
  options: ChatListOptions,
): ChatListState & Pick<ChatList, "loadMore" | "rename" | "remove" | "setMetadata"> {
  const { api, user, limit, credentials } = options
  // Each render brings new objects and functions, which must not restart the request.
  const latest = useRef(options)
  useEffect(() => void (latest.current = options))
  const list = useMemo(() => {
    const headers = () => {
      const { headers = {} } = latest.current
      return typeof headers === "function" ? headers() : headers
    }
    const send: typeof fetch = (url, init) => (latest.current.fetch ?? fetch)(url, init)
    return new ChatList({ api, user, limit, credentials, headers, fetch: send })
  }, [api, user, limit, credentials])
  const [shown, setShown] = useState<{ list: ChatList; state: ChatListState }>()
  useEffect(() => list.follow((state) => setShown({ list, state })), [list])
  const { loadMore, rename, remove, setMetadata } = list
  return { ...(shown?.list === list ? shown.state : loading), loadMore, rename, remove, setMetadata }
}

// Each render brings new objects and functions. The chat reads an option when it needs it, so it gets the latest one.
function open<M extends UIMessage>(initial: SharedChatOptions<M>) {
  let latest = initial
  const options = new Proxy({} as SharedChatOptions<M>, { get: (_, name) => latest[name as keyof typeof latest] })
  const chat = new ChatHandle(options)
  return { chat, first: chat.state, setOptions: (next: SharedChatOptions<M>) => void (latest = next) }
}
