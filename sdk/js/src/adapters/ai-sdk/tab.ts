// The chats that are in use in this tab. A chat has one owner here: two would each restore and repeat the same actions.

export interface Owner {
  /** The URL of the chat. */
  readonly url: string
  /** The object that stands for the tab, which is its storage if it has one. Without one, nothing is shared. */
  readonly tab: object | undefined
  /** Drops the unconfirmed actions, because the user has deleted the chat. */
  abandon: () => void
}

/** An owner is here while it has a subscriber, an action or a running tool. */
export const owners = /* @__PURE__ */ new Set<Owner>()

/** Keeps a repeated request from bringing back a chat that this tab has deleted. */
export function abandon(url: string): void {
  // On a server, the same URL can name the chats of different users.
  if (typeof document === "undefined") return
  for (const owner of [...owners]) if (owner.url === url) owner.abandon()
}
