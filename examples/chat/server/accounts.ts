// A login that needs no database: accounts and sessions are streams, which no page can read. If you have a login
// provider, replace this file, and see docs/guides/authentication.md.
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto"
import { promisify } from "node:util"
import { type Mainstem, NotFoundError, path } from "@mainstem/sdk"
import { folderOf } from "./chats.ts"

export interface Account {
  /** A random ID, so a later account with the same name gets another folder. */
  user: string
  name: string
}

interface Login extends Account {
  salt: string
  hash: string
}

export const sessionTtlSeconds = 30 * 86_400
const loginTtlSeconds = 365 * 86_400

// An erase removes the data of streams, but their names can stay in logs. The names therefore contain only hashes.
const sha256 = (text: string) => createHash("sha256").update(text).digest("hex")
const keyOf = (name: string) => sha256(name.toLowerCase())
const accountOf = (key: string) => path`accounts/${key}/`
const loginOf = (name: string) => `${accountOf(keyOf(name))}login`
const sessionOf = (cookie: string) => accountOf(cookie.slice(0, 64)) + path`sessions/${sha256(cookie)}`
const hashOf = (password: string, salt: string) => promisify<string, string, number, Buffer>(scrypt)(password, salt, 32)

/** Returns the cookie of a new session, or `undefined` for a wrong password. A new name gets an account. */
export async function signIn(mainstem: Mainstem, name: string, password: string): Promise<string | undefined> {
  const stream = loginOf(name)
  if (!(await first(mainstem, stream))) {
    const salt = randomBytes(16).toString("hex")
    const hash = (await hashOf(password, salt)).toString("hex")
    const login: Login = { user: crypto.randomUUID(), name, salt, hash }
    await mainstem.append(stream, login, { create: { ttlSeconds: loginTtlSeconds } })
  }
  // If two people register one name at the same time, the first message counts.
  const login = await first<Login>(mainstem, stream)
  if (!login || !timingSafeEqual(await hashOf(password, login.salt), Buffer.from(login.hash, "hex"))) return undefined

  const cookie = keyOf(name) + randomBytes(32).toString("hex")
  const account: Account = { user: login.user, name: login.name }
  await mainstem.append(sessionOf(cookie), account, { create: { ttlSeconds: sessionTtlSeconds } })
  return cookie
}

export async function findAccount(mainstem: Mainstem, cookie: string): Promise<Account | undefined> {
  const account = /^[\da-f]{128}$/.test(cookie) ? await first<Account>(mainstem, sessionOf(cookie)) : undefined
  // A sign-in during a deletion can leave a session, and the name can have a new owner by now.
  return account && (await exists(mainstem, account)) ? account : undefined
}

export function signOut(mainstem: Mainstem, cookie: string): Promise<void> {
  return mainstem.delete(sessionOf(cookie))
}

export async function deleteAccount(mainstem: Mainstem, { user, name }: Account): Promise<void> {
  // The chats go first, so the user can repeat the request after a failure. This also ends the running answers. A slow
  // request can pass the login before the deletion and write after it, so the folder stays blocked for an hour.
  await mainstem.deletePrefix(folderOf(user), { erase: true, blockSeconds: 3600 })
  await mainstem.deletePrefix(accountOf(keyOf(name)), { erase: true })
}

async function exists(mainstem: Mainstem, { user, name }: Account): Promise<boolean> {
  return (await first<Login>(mainstem, loginOf(name)))?.user === user
}

async function first<T>(mainstem: Mainstem, name: string): Promise<T | undefined> {
  try {
    for await (const message of mainstem.messages<T>(name, { live: false })) return message
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error
  }
}
