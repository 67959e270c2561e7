// A host of functions for the routes of docs/guides/deploys.md. GET / returns the number of invocations whose tasks of
// `after` have not ended.
import { AsyncLocalStorage } from "node:async_hooks"
import { serve } from "@hono/node-server"

const tasks = new AsyncLocalStorage<(() => Promise<unknown>)[]>()
export const after = (task: () => Promise<unknown>) => void tasks.getStore()!.push(task)

let invocations = 0

async function invoke(request: Request) {
  const { pathname } = new URL(request.url)
  if (!pathname.startsWith("/api/")) return Response.json(invocations)
  const route = await (pathname === "/api/runs" ? import("./app/api/runs/route.ts") : import("./app/api/chat/[[...path]]/route.ts"))
  const own: (() => Promise<unknown>)[] = []
  invocations++
  const response = await tasks.run(own, () => route.POST(request))
  void Promise.all(own.map((task) => task())).then(() => invocations--)
  return response
}

serve({ fetch: invoke, hostname: "127.0.0.1", port: Number(process.env.PORT) })
