// The copy of the outbox that outlasts a reload. Several objects of one tab can share it, so each changes only its own actions.
import type { Change } from "./actions.ts"
import type { SharedChatOptions } from "./page-types.ts"

export interface SavedAction {
  id: string
  change: Change
  /** The ID of the run that the request starts. A repetition with the same ID starts no second one. */
  answerId: string
  /** The fields that the application adds to the request. */
  body?: object | undefined
  /** The last messages that the user has seen. The server refuses an edit that would hide others. */
  seen: string[]
  /** When the repetitions end, as in `Date.now`. */
  end: number
  /** The user has stopped its answer. */
  isStopped?: boolean
  errorText?: string | undefined
}

export class SavedActions {
  readonly #key: string
  readonly #storage: SharedChatOptions["storage"]

  constructor(url: string, storage: SharedChatOptions["storage"]) {
    this.#key = `mainstem-outbox:${url}`
    this.#storage = storage
  }

  read(): SavedAction[] {
    return this.#use((storage) => parse(storage.getItem(this.#key))) ?? []
  }

  /** Adds or replaces an action, or without one removes it. */
  write(id: string, action?: SavedAction): void {
    const actions = new Map(this.read().map((saved) => [saved.id, saved]))
    if (action) actions.set(id, action)
    else actions.delete(id)
    this.#use((storage) =>
      actions.size ? storage.setItem(this.#key, JSON.stringify([...actions.values()])) : storage.removeItem(this.#key),
    )
  }

  // A browser can refuse the storage, or have no room in it. The actions then last only as long as their page.
  #use<T>(work: (storage: Pick<Storage, "getItem" | "setItem" | "removeItem">) => T): T | undefined {
    try {
      // On a server, the storage would be that of all users.
      const storage = this.#storage ?? (typeof document !== "undefined" && sessionStorage)
      return storage ? work(storage) : undefined
    } catch {
      return undefined
    }
  }
}

function parse(text: string | null): SavedAction[] {
  return (JSON.parse(text ?? "[]") as (SavedAction | null)[]).filter((saved): saved is SavedAction => !!saved?.change?.type)
}
