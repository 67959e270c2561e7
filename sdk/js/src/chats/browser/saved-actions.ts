// The copy of the outbox that outlasts a reload.
import type { Change } from "./actions.ts"
import type { SharedChatOptions } from "./interface.ts"

type KeyValues = Pick<Storage, "getItem" | "setItem" | "removeItem">

export interface SavedAction {
  id: string
  change: Change
  /** The ID of the run that the request starts. A repetition with the same ID starts no second one. */
  answerId: string
  /** The fields that the application adds to the request. */
  body?: object | undefined
  /** The last messages that the user has seen. The server refuses an edit that would hide others. */
  seen: string[]
  /** The stored chat had messages. If it has none now, the request would bring a deleted chat back. */
  hadMessages?: boolean
  /** When the repetitions end, as in `Date.now`. */
  end: number
  /** The user has stopped its answer. */
  isStopped?: boolean
  errorText?: string | undefined
}

export class SavedActions {
  readonly #key: string
  readonly #storage: KeyValues | undefined

  constructor(url: string, { user, storage }: Pick<SharedChatOptions, "user" | "storage">) {
    this.#key = `mainstem-outbox:${JSON.stringify([user, url])}`
    this.#storage = storageOf(storage)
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

  // A browser can have no room in the storage. The actions then last only as long as their page.
  #use<T>(work: (storage: KeyValues) => T): T | undefined {
    try {
      return this.#storage && work(this.#storage)
    } catch {
      return undefined
    }
  }
}

/** Returns the storage that the option selects, unless the browser refuses it. */
export function storageOf(option: SharedChatOptions["storage"]): KeyValues | undefined {
  try {
    // On a server, the storage would be that of all users.
    return (option ?? (typeof document !== "undefined" && sessionStorage)) || undefined
  } catch {
    return undefined
  }
}

function parse(text: string | null): SavedAction[] {
  return (JSON.parse(text ?? "[]") as (SavedAction | null)[]).filter(
    (saved): saved is SavedAction => !!saved?.change?.type,
  )
}
