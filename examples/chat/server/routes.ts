import { serveStatic } from "@hono/node-server/serve-static"
import { createToken, type Mainstem, NotFoundError, UnavailableError } from "@mainstem/sdk"
import { type Context, Hono } from "hono"
import { bodyLimit } from "hono/body-limit"
import { deleteCookie, getCookie, setCookie } from "hono/cookie"
import { csrf } from "hono/csrf"
import { HTTPException } from "hono/http-exception"
import { secureHeaders } from "hono/secure-headers"
import { folderOf, type Session } from "../streams.ts"
import { type Account, deleteAccount, eraseIfDeleted, findAccount, sessionTtlSeconds, signIn, signOut } from "./accounts.ts"
import { ask, deleteChat, stop } from "./chats.ts"
import type { Model } from "./model.ts"

interface Options {
  mainstem: Mainstem
  /** A client that gives up soon, so that the page learns of an outage. */
  logins: Mainstem
  model: Model
  /** The address at which pages reach the nodes. */
  url: string
  privateKey: string
}

interface Env {
  Variables: { account: Account }
}

const cookieName = "chat_session"

/** No route returns chats or answers. Pages read them from the nodes, with the token of /api/token. */
export function createApp({ mainstem, logins, model, url, privateKey }: Options) {
  const app = new Hono<Env>()
  const contentSecurityPolicy = { defaultSrc: ["'self'"], connectSrc: ["'self'", new URL(url).origin] }
  app.use(secureHeaders({ contentSecurityPolicy }), csrf(), bodyLimit({ maxSize: 128 * 1024 }))

  app.post("/api/session", async (c) => {
    const cookie = await signIn(logins, (await field(c, "name", 1, 60)).trim(), await field(c, "password", 8, 200))
    if (!cookie) return c.text("This name has another password.", 403)
    const secure = !!c.req.header("Origin")?.startsWith("https:")
    setCookie(c, cookieName, cookie, { httpOnly: true, sameSite: "Strict", secure, maxAge: sessionTtlSeconds })
    return c.body(null, 204)
  })

  // All further routes take the user from the session, and never from the request.
  app.use("/api/*", async (c: Context<Env>, next) => {
    c.header("Cache-Control", "no-store")
    const account = await findAccount(logins, getCookie(c, cookieName) ?? "")
    if (!account) return c.text("Sign in first.", 401)
    c.set("account", account)
    await next()
  })

  app.get("/api/session", (c) => c.json({ ...c.var.account, streamsUrl: url, model: model.name } satisfies Session))

  app.get("/api/token", async (c) => {
    const { user } = c.var.account
    return c.json(await createToken({ privateKey, streams: `${folderOf(user)}**`, subject: user, expiresInSeconds: 300 }))
  })

  app.post("/api/chats/:chat{[\\w-]{1,64}}", async (c) => {
    await ask(mainstem, model, c.var.account.user, c.req.param("chat"), await field(c, "text", 1, 20_000))
    if (await eraseIfDeleted(mainstem, c.var.account)) return c.text("Sign in first.", 401)
    return c.body(null, 204)
  })

  app.delete("/api/chats/:chat{[\\w-]{1,64}}", async (c) => {
    await deleteChat(mainstem, c.var.account.user, c.req.param("chat"))
    return c.body(null, 204)
  })

  app.post("/api/answers/:id{[\\w-]{1,64}}/stop", async (c) => {
    await stop(mainstem, c.var.account.user, c.req.param("id"))
    return c.body(null, 204)
  })

  app.delete("/api/session", async (c) => {
    await signOut(mainstem, deleteCookie(c, cookieName) ?? "")
    return c.body(null, 204)
  })

  app.delete("/api/account", async (c) => {
    await deleteAccount(mainstem, c.var.account)
    deleteCookie(c, cookieName)
    return c.body(null, 204)
  })

  app.get("*", serveStatic({ root: "dist/page" }))

  app.onError((error, c) => {
    if (error instanceof HTTPException) return error.getResponse()
    if (error instanceof NotFoundError) return c.text("This chat or answer does not exist.", 404)
    console.error(error)
    return c.text("The server has failed. Try again.", error instanceof UnavailableError ? 503 : 500)
  })
  return app
}

async function field(c: Context, name: string, min: number, max: number): Promise<string> {
  const value = (await c.req.json<Record<string, unknown> | null>().catch(() => null))?.[name]
  if (typeof value === "string" && value.trim().length >= min && value.length <= max) return value
  throw new HTTPException(400, { message: `The ${name} needs ${min} to ${max} characters.` })
}
