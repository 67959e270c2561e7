// This module creates the recordings in testdata. testdata/README.md explains its use.
import { appendFileSync } from "node:fs"
import { origin } from "../../examples/lib/demo.mjs"

// recorded returns a fetch that appends each request for Mainstem to the file that RECORDING names.
export function recorded(fetch, labels) {
  return async (input, init) => {
    const url = String(input.url ?? input)
    if (!url.startsWith(`${origin}/`)) return fetch(input, init)
    const request = new Request(input.clone?.() ?? input, init)
    const body = (await request.text()) || undefined
    const response = await fetch(input, init)
    const entry = {
      ...labels,
      method: request.method,
      path: url.slice(origin.length),
      status: response.status,
      offset: response.headers.get("Stream-Next-Offset") ?? undefined,
      headers: Object.fromEntries(request.headers),
      body,
    }
    appendFileSync(process.env.RECORDING, `${JSON.stringify(entry)}\n`)
    return response
  }
}
