// Keeps a page with the user for whom it was opened. All tabs share their cookies, so after a sign-in in one tab, the
// requests of the others arrive as those of the new user. A tab therefore repeats the account from its first response.
//
// An account is a hash of the folder of the chats. It is no credential, and Python computes the same value.
import { toBase64Url } from "../../base64.ts"
import { canonicalName } from "../../names.ts"
import { accountParameter, userChangedText } from "../format/refusals.ts"
import { refuse } from "./errors.ts"

/** Returns the refusal for a request that names another account than that of the folder. */
export async function refusalOfAccount(prefix: string, account: unknown): Promise<Response | undefined> {
  return account && account !== (await accountOf(prefix)) ? refuse("USER_CHANGED", userChangedText) : undefined
}

/** Adds the account to a view, if the query has asked for it with an empty parameter. */
export async function withAccount(view: object | undefined, prefix: string, query: URLSearchParams) {
  return view && query.get(accountParameter) === "" ? { ...view, account: await accountOf(prefix) } : view
}

async function accountOf(prefix: string): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(canonicalName(prefix)))
  return toBase64Url(new Uint8Array(digest, 0, 12))
}
