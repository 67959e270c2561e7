// What the application has of a chat. It passes each call on to the owner of the chat in this tab, so a user who leaves
// a chat and returns finds the uploads and the repetitions that have gone on meanwhile.
//
// Several handles of one chat can have different options. An action keeps the `body`, `headers`, `credentials` and
// `fetch` of its own handle. `retry()` uses the current login, and after a reload all current options apply. A tool
// call runs if any of the handles has the tool in `tools`. Each other option comes from the handle that has acted or
// subscribed last, or from another handle if that one lacks it.
import type { UIMessage } from "ai"
import type { SharedChatActions, SharedChatOptions, SharedChatState } from "./interface.ts"
import { OpenChat } from "./open-chat.ts"
import { owners, setUser } from "./tab.ts"

type Actions<M extends UIMessage> = SharedChatActions<M>

export class ChatHandle<M extends UIMessage = UIMessage> implements SharedChatActions<M> {
  readonly #options: SharedChatOptions<M>
  #chat: OpenChat<M>
  #isUsed = false

  /** It sends no request before the first subscription or action. */
  constructor(options: SharedChatOptions<M>) {
    this.#options = options
    this.#chat = new OpenChat(options)
  }

  /** The current state. It is the same object until the next change. */
  get state(): SharedChatState<M> {
    return this.#chat.state
  }

  /** Follows the chat, and calls `onChange` at once and after each change, until the returned function is called. */
  readonly subscribe = (onChange: (state: SharedChatState<M>) => void): (() => void) => {
    setUser(this.#chat.user, this.#chat.tab)
    return this.#owner().subscribe(onChange)
  }

  readonly send: Actions<M>["send"] = (...args) => this.#owner().send(...args)
  readonly stop: Actions<M>["stop"] = () => this.#owner().stop()
  readonly edit: Actions<M>["edit"] = (...args) => this.#owner().edit(...args)
  readonly regenerate: Actions<M>["regenerate"] = (...args) => this.#owner().regenerate(...args)
  readonly continueAnswer: Actions<M>["continueAnswer"] = (options) => this.#owner().continueAnswer(options)
  readonly approve: Actions<M>["approve"] = (...args) => this.#owner().approve(...args)
  readonly addToolOutput: Actions<M>["addToolOutput"] = (result) => this.#owner().addToolOutput(result)
  readonly showVersion: Actions<M>["showVersion"] = (...args) => this.#owner().showVersion(...args)
  readonly setMetadata: Actions<M>["setMetadata"] = (...args) => this.#owner().setMetadata(...args)
  readonly loadOlder: Actions<M>["loadOlder"] = () => this.#owner().loadOlder()
  readonly loadFile: Actions<M>["loadFile"] = (url) => this.#chat.loadFile(url)

  // The constructor must not search: React creates the next component before the last one has ended its subscription.
  #owner(): OpenChat<M> {
    const { url, user, tab } = this.#chat
    // A late call from the code of an earlier user does not bring this user back.
    if (!this.#isUsed) setUser(user, tab)
    this.#isUsed = true
    const owner = tab && [...owners].find((other) => other.url === url && other.user === user && other.tab === tab)
    this.#chat = (owner as OpenChat<M> | undefined) ?? this.#chat
    this.#chat.use(this.#options)
    return this.#chat
  }
}
