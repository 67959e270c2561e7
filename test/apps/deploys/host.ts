// A host of functions for the handler of docs/guides/deploys.md. GET / returns the number of invocations whose tasks of
// `after` have not ended. The time limit of an invocation comes with the signal SIGUSR2.
import { AsyncLocalStorage } from "node:async_hooks"
import { serve } from "@hono/node-server"

const tasks = new AsyncLocalStorage<Promise<unknown>[]>()
export const after = (task: Promise<unknown>) => void tasks.getStore()!.push(task)

const { setTimeout } = globalThis
globalThis.setTimeout = ((work: () => void, ms: number, ...more: []) =>
  ms === 270_000 ? void process.setMaxListeners(0).once("SIGUSR2", work) : setTimeout(work, ms, ...more)) as never

let invocations = 0

async function invoke(request: Request) {
  if (!new URL(request.url).pathname.startsWith("/api/")) return Response.json(invocations)
  const { handler } = await import("./handler.ts")
  const own: Promise<unknown>[] = []
  invocations++
  const response = await tasks.run(own, () => handler(request))
  void Promise.all(own).then(() => invocations--)
  return response
}

serve({ fetch: invoke, hostname: "127.0.0.1", port: Number(process.env.PORT) })
