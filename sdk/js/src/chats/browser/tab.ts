// The chats that are in use in this tab. A chat has one owner here: two would each restore and repeat the same actions.
import { InvalidRequestError } from "../../errors.ts"

export interface Owner {
  /** The URL of the chat. */
  readonly url: string
  /** The option `user`. The same URL names another chat for each user. */
  readonly user: string | undefined
  /** The object that stands for the tab, which is its storage if it has one. Without one, nothing is shared. */
  readonly tab: object | undefined
  /** Drops the unconfirmed actions, because the user has deleted the chat. */
  abandon: () => void
  onUserChange: () => void
}

/** An owner is here while it has a subscriber, an action or a running tool. */
export const owners = /* @__PURE__ */ new Set<Owner>()

// The user of each tab. The chats of a browser share its cookies, whatever their storage is.
const users = /* @__PURE__ */ new WeakMap<object, string | undefined>()

/** The account that the server has named in its first response. Each later request repeats it. */
export interface Account {
  id: string | undefined
}

// The accounts of each tab, by user and route. A chat that the tab opens later must not accept the next user's account.
const accounts = /* @__PURE__ */ new WeakMap<object, Map<string, Account>>()

/** Returns the account that the chats and lists of a tab share. Without a login, there is none. */
export function accountOf(user: string | undefined, api: string, tab?: object): Account | undefined {
  if (user === undefined) return undefined
  const key = (typeof document === "undefined" ? tab : document) ?? {}
  const ofTab = accounts.get(key) ?? new Map<string, Account>()
  const name = JSON.stringify([user, api])
  const account = ofTab.get(name) ?? { id: undefined }
  accounts.set(key, ofTab.set(name, account))
  return account
}

/** Returns the option `user`. If it could be forgotten, the next user of a tab would send the last one's messages. */
export function userOf(options: { user: string | null } | undefined): string | undefined {
  const user = options?.user
  if (user === null || typeof user === "string") return user ?? undefined
  throw new InvalidRequestError(
    "The option user is missing or invalid. Pass the ID of the signed-in user as a text, or null without a login.",
  )
}

/** Records that the login of a tab is now that of `user`. */
export function setUser(user: string | undefined, tab?: object): void {
  const key = typeof document === "undefined" ? tab : document
  if (!key || users.get(key) === user) return
  users.set(key, user)
  for (const owner of [...owners]) owner.onUserChange()
}

/** Reports whether the tab of a chat has another user by now. */
export function hasOtherUser({ user, tab }: Owner): boolean {
  const key = typeof document === "undefined" ? tab : document
  return !!key && users.get(key) !== user
}

/** Keeps a repeated request from bringing back a chat that this tab has deleted. */
export function abandon(url: string, user: string | undefined): void {
  // On a server, the same URL can name the chats of different users.
  if (typeof document === "undefined") return
  for (const owner of [...owners]) if (owner.url === url && (user === undefined || owner.user === user)) owner.abandon()
}
