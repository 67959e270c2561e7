// The streams of a sample: what a release has stored, and its copy for today's package.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import type { Mainstem } from "../../src/index.ts"
import { apiKey } from "../public/cluster.ts"
import { all } from "../public/support.ts"

/** A stream below the prefix of a sample. Samples before 0.3.0 have no `close_reason` and no `ttl_seconds`. */
export interface Stream {
  name: string
  closed: boolean
  close_reason?: string | null | undefined
  ttl_seconds?: number | null
  labels?: Record<string, string> | undefined
  /** A JSON stream has messages, and a file has its bytes in base64. */
  messages?: unknown[]
  bytes?: string
}

/** Returns the samples in some directories below sdk, each with its path. */
export function readSamples<S>(...directories: string[]): [string, S][] {
  const sdk = join(import.meta.dirname, "../../..")
  return directories.flatMap((directory) => {
    const files = readdirSync(join(sdk, directory)).filter((name) => name.endsWith(".json"))
    assert.notEqual(files.length, 0)
    return files.map((name): [string, S] => [
      join(directory, name),
      JSON.parse(readFileSync(join(sdk, directory, name), "utf8")) as S,
    ])
  })
}

function request(mainstem: Mainstem, method: string, name: string, headers: object = {}, body: BodyInit | null = null) {
  return fetch(mainstem.url(name), { method, body, headers: { Authorization: `Bearer ${apiKey}`, ...headers } })
}

export async function readStreams(mainstem: Mainstem, prefix: string): Promise<Stream[]> {
  const streams: Stream[] = []
  for await (const { name, closed, close_reason, ttl_seconds = null, labels, content_type } of mainstem.list(prefix)) {
    const stream: Stream = { name: name.slice(prefix.length), closed, close_reason, ttl_seconds, labels }
    if (content_type === "application/json") stream.messages = await all(mainstem.messages(name, { live: false }))
    else stream.bytes = Buffer.from(await (await request(mainstem, "GET", name)).arrayBuffer()).toString("base64")
    streams.push(stream)
  }
  return streams
}

/** Creates the streams below another prefix. The lease of an attempt that was alive then expires, as after a crash. */
export async function restoreStreams(mainstem: Mainstem, prefix: string, streams: Stream[]): Promise<void> {
  for (const { name, closed, close_reason, ttl_seconds = 86_400, labels = {}, messages, bytes } of streams) {
    const send = async (method: string, headers: object, body?: BodyInit) => {
      const type = messages ? "application/json" : "application/octet-stream"
      const response = await request(mainstem, method, prefix + name, { "Content-Type": type, ...headers }, body)
      assert.ok(response.ok, `${method} ${name}: ${await response.text()}`)
      return response.headers
    }
    const query = Object.entries(labels)
      .map(([key, value]) => `${key}=${encodeURIComponent(value)}`)
      .join("&")
    await send("PUT", { ...(ttl_seconds && { "Stream-TTL": ttl_seconds }), ...(query && { "Stream-Labels": query }) })

    const copy = structuredClone(messages) as { job?: { incarnation: string | null }; chat?: string }[] | undefined
    const [chat, isLease] = [name.split(".runs/")[0]!, name.includes(".runs/")]
    // A lease stream has the whole name of its chat. A job is bound to its stream, and has an append of its own.
    if (isLease) copy![0]!.chat = prefix + chat
    if (copy?.[0]?.job) {
      copy[0].job.incarnation = (await send("HEAD", {})).get("Stream-Incarnation")
      await send("POST", {}, JSON.stringify(copy.splice(0, 1)))
    }
    const body = copy ? copy.length > 0 && JSON.stringify(copy) : Buffer.from(bytes!, "base64")
    if (body) await send("POST", isLease && !closed ? { "Stream-Lease": 1 } : {}, body)
    if (closed)
      await send("POST", { "Stream-Closed": true, ...(close_reason && { "Stream-Close-Reason": close_reason }) })
  }
}
