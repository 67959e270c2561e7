import { serveStatic } from "@hono/node-server/serve-static"
import { ConflictError, InvalidRequestError, type Mainstem, UnavailableError } from "@mainstem/sdk"
import type { ChatHandler } from "@mainstem/sdk/ai-sdk"
import { type Context, Hono, type MiddlewareHandler } from "hono"
import { bodyLimit } from "hono/body-limit"
import { deleteCookie, getCookie, setCookie } from "hono/cookie"
import { csrf } from "hono/csrf"
import { HTTPException } from "hono/http-exception"
import { secureHeaders } from "hono/secure-headers"
import { type Session, userHeader } from "../session.ts"
import { type Account, deleteAccount, findAccount, sessionTtlSeconds, signIn, signOut } from "./accounts.ts"

interface Options {
  mainstem: Mainstem
  /** A client that gives up soon, so that the page learns of an outage. */
  impatient: Mainstem
  handler: ChatHandler<Request, [user: string]>
  modelName: string | null
  /** In development, each user can restart the server. */
  restart: (() => void) | undefined
}

interface Env {
  Variables: { account: Account }
}

const cookieName = "chat_session"

// After a sign-in in another tab, an open page sends the cookie of the new user. The handler of the chats refuses such a
// request by itself. Each other route that acts for a user needs this check.
const sameUser: MiddlewareHandler<Env> = async (c, next) => {
  if (c.req.header(userHeader) === c.var.account.user) return next()
  return c.text("Another user has signed in. Reload the page.", 403, { "Mainstem-Reason": "USER_CHANGED" })
}

export function createApp({ mainstem, impatient, handler, modelName, restart }: Options) {
  const app = new Hono<Env>()
  app.use(csrf())

  app.post("/api/session", bodyLimit({ maxSize: 4096 }), async (c) => {
    const cookie = await signIn(impatient, (await field(c, "name", 1, 60)).trim(), await field(c, "password", 8, 200))
    if (!cookie) return c.text("This name has another password.", 403)
    const secure = !!c.req.header("Origin")?.startsWith("https:")
    setCookie(c, cookieName, cookie, { httpOnly: true, sameSite: "Strict", secure, maxAge: sessionTtlSeconds })
    return c.body(null, 204)
  })

  // All further routes take the user from the session, and never from the request.
  app.use("/api/*", async (c: Context<Env>, next) => {
    const account = await findAccount(impatient, getCookie(c, cookieName) ?? "")
    if (!account) return c.text("Sign in first.", 401)
    c.set("account", account)
    await next()
  })

  app.get("/api/session", (c) => {
    c.header("Cache-Control", "no-store")
    return c.json({ ...c.var.account, model: modelName, canRestart: !!restart } satisfies Session)
  })

  app.delete("/api/chat/:id/messages/:message", sameUser, async (c) => {
    await handler.chatsOf(c.var.account.user).deleteMessages(c.req.param("id"), [c.req.param("message")])
    return c.body(null, 204)
  })

  app.all("/api/chat/*", (c) => handler(c.req.raw, c.var.account.user))

  if (restart) app.post("/api/restart", sameUser, (c) => (setImmediate(restart), c.body(null, 204)))

  app.delete("/api/session", sameUser, async (c) => {
    await signOut(mainstem, deleteCookie(c, cookieName) ?? "")
    return c.body(null, 204)
  })

  app.delete("/api/account", sameUser, async (c) => {
    await deleteAccount(mainstem, c.var.account)
    deleteCookie(c, cookieName)
    return c.body(null, 204)
  })

  // This policy is only for the page. On all routes, it would replace the stricter one of an attachment.
  const contentSecurityPolicy = { defaultSrc: ["'self'"], imgSrc: ["'self'", "blob:", "data:"] }
  app.get("*", secureHeaders({ contentSecurityPolicy }), serveStatic({ root: "dist/page" }))

  app.onError((error, c) => {
    if (error instanceof HTTPException) return error.getResponse()
    if (error instanceof InvalidRequestError && !error.status) return c.text(error.message, 400)
    if (error instanceof ConflictError) return c.text("The chat is busy. Try again.", 409)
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
