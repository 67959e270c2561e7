// The chats below one prefix, which one result of `createChats` serves.
import { checkPrefix, guarded } from "../../adapters/shared.ts"
import type { Mainstem } from "../../mainstem.ts"
import type { ChatsOptions } from "../format/options.ts"
import { settleRuns } from "../run/local-runs.ts"
import { Chat } from "../store/chat.ts"
import { type ListChatsOptions, Listing } from "../store/listing.ts"

export class ChatScope {
  readonly mainstem: Mainstem
  readonly prefix: string
  readonly options: ChatsOptions

  constructor(mainstem: Mainstem, options: ChatsOptions) {
    this.mainstem = mainstem
    this.prefix = checkPrefix(options?.prefix)
    this.options = options
  }

  chat(id: string): Chat {
    return new Chat(this.mainstem, this.prefix, id, this.options)
  }

  listing(more: ListChatsOptions): Listing {
    return new Listing(this.mainstem, this.prefix, this.options, more)
  }

  /** Returns a guarded method for a chat. It first waits until the log shows the runs of this client. */
  withHistory<A extends unknown[], R>(method: (chat: Chat, ...args: A) => Promise<R>) {
    return guarded(this.options, async (chatId: string, ...args: A) => {
      const chat = this.chat(chatId)
      await settleRuns(chat)
      return method(chat, ...args)
    })
  }
}
