// A login that needs no database: accounts and sessions are streams, which no page can read. If you have a login
// provider, replace this file, and see docs/guides/users.md.
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto"
import { promisify } from "node:util"
import { type Mainstem, NotFoundError, path } from "@mainstem/sdk"
import { folderOf } from "../streams.ts"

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
const sessionOf = (cookie: string) => accountOf(cookie.slice(0, 64)) + path`sessions/${sha256(cookie)}`
const hashOf = (password: string, salt: string) => promisify<string, string, number, Buffer>(scrypt)(password, salt, 32)

/** Returns the cookie of a new session, or `undefined` for a wrong password. A new name gets an account. */
export async function signIn(mainstem: Mainstem, name: string, password: string): Promise<string | undefined> {
  const stream = `${accountOf(keyOf(name))}login`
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
  return /^[\da-f]{128}$/.test(cookie) ? first<Account>(mainstem, sessionOf(cookie)) : undefined
}

export function signOut(mainstem: Mainstem, cookie: string): Promise<void> {
  return mainstem.delete(sessionOf(cookie))
}

export async function deleteAccount(mainstem: Mainstem, { user, name }: Account): Promise<void> {
  // The chats go first, so the user can repeat the request after a failure. This also ends the running answers.
  await mainstem.deletePrefix(folderOf(user), { erase: true })
  await mainstem.deletePrefix(accountOf(keyOf(name)), { erase: true })
  // Another tab can have asked a question before its session ended.
  await mainstem.deletePrefix(folderOf(user), { erase: true })
}

async function first<T>(mainstem: Mainstem, name: string): Promise<T | undefined> {
  try {
    for await (const message of mainstem.messages<T>(name, { live: false })) return message
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error
  }
}
