// A tab that applies changes as docs/design/tab-protocol.md says, and the steps of sdk/chat-scenarios.json that use the
// routes.
import assert from "node:assert/strict"
import type { UIMessage } from "ai"
import type { Chats, Versions } from "../../src/adapters/ai-sdk.ts"
import { summary } from "./pages.ts"

export interface View extends Record<string, unknown> {
  position: string
  messages: UIMessage[]
  waiting?: UIMessage[]
  keep?: string
  deleted?: string[]
  versions?: Record<string, Versions | null>
}

export interface RouteStep {
  patch?: unknown
  patchListed?: unknown
  version?: [string, number]
  status?: number
  changes?: Record<string, unknown> | null
  versions?: Record<string, [number, number]>
  metadata?: unknown
  messageMetadata?: unknown
}

const maps = ["outcomes", "times", "attempts", "versions", "messageMetadata"]

export function requestOf(query: Record<string, string>, body?: unknown): Request {
  const init = body === undefined ? {} : { method: "PATCH", body: JSON.stringify(body) }
  return new Request(`http://localhost/?${new URLSearchParams(query)}`, init)
}

/** Returns the response to a request that does not wait, or `null` for status 204. */
export async function poll(chats: Chats, id: string, after = ""): Promise<View | null> {
  const response = await chats.serve(id, requestOf({ after, changes: "1", wait: "0" }))
  return response.status === 204 ? null : ((await response.json()) as View)
}

export async function patch(chats: Chats, id: string, body: unknown): Promise<number> {
  return (await chats.serve(id, requestOf({}, body))).status
}

/** Returns what a tab shows after a response. */
export function applied(page: View, view: View | null): View {
  if (view?.keep === undefined) return view ?? page
  const { keep, deleted = [], ...rest } = view
  const end = page.messages.findIndex(({ id }) => id === keep) + 1
  assert.ok(end > 0, `the page lacks ${keep}`)
  const replaced = new Set(page.messages.slice(end).map(({ id }) => id))
  const result: View = {
    ...rest,
    messages: [...page.messages.slice(0, end).filter(({ id }) => !deleted.includes(id)), ...view.messages],
  }
  const shown = new Set([...result.messages, ...(view.waiting ?? [])].map(({ id }) => id))
  for (const name of maps) {
    const old = Object.entries(page[name] ?? {}).filter(([id]) => name === "messageMetadata" || !replaced.has(id))
    const all: [string, unknown][] = Object.entries({ ...Object.fromEntries(old), ...(view[name] as object) })
    const entries = all.filter(([id, value]) => shown.has(id) && value !== null && JSON.stringify(value) !== "{}")
    if (entries.length) result[name] = Object.fromEntries(entries)
    else delete result[name]
  }
  return result
}

/** Tabs that have last asked after the first step of a scenario, and after the last two. */
export class Followers {
  readonly #id: string
  #pages: View[] = []

  constructor(id: string) {
    this.#id = id
  }

  async act(chats: Chats, step: RouteStep): Promise<void> {
    const { version, patchListed, status = 204 } = step
    const body = version ? { branch: this.#pages.at(-1)!.versions![version[0]]!.branches[version[1]] } : step.patch
    if (body !== undefined) assert.equal(await patch(chats, this.#id, body), status)
    if (patchListed !== undefined)
      assert.equal((await chats.serveList(requestOf({ id: this.#id }, patchListed))).status, status)
  }

  async check(chats: Chats, step: RouteStep): Promise<void> {
    const whole = (await poll(chats, this.#id))!
    for (const page of this.#pages) {
      const view = await poll(chats, this.#id, page.position)
      const shown = applied(page, view)
      // A run of the scenario can change the chat between two requests.
      if (shown.position === whole.position) assert.deepEqual(shown, whole)
      if (step.changes === undefined || page !== this.#pages.at(-1)) continue
      const fields: Record<string, unknown> | null = view && { ...view, messages: summary(view.messages) }
      assert.deepEqual(
        fields && Object.fromEntries(Object.keys(step.changes ?? {}).map((key) => [key, fields[key] ?? null])),
        step.changes,
      )
    }
    this.#pages = [...this.#pages.slice(0, 1), ...this.#pages.slice(1).slice(-1), whole]
    const versions = Object.entries(whole.versions ?? {}).map(([id, one]) => [id, [one!.index, one!.branches.length]])
    if (step.versions) assert.deepEqual(Object.fromEntries(versions), step.versions)
    for (const key of ["metadata", "messageMetadata"] as const)
      if (step[key]) assert.deepEqual(whole[key] ?? {}, step[key])
  }
}
