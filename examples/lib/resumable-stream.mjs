import { DurableStream, stream } from "@durable-streams/client"
import { retryingFetch, writeAll, writerFetch } from "./writer.mjs"

// createResumableStreamContext has the API of the package resumable-stream and needs no Redis. url is the
// base URL of the streams. Each stream is a JSON stream of strings. If its writer fails, its readers get an error.
export function createResumableStreamContext(options) {
  const { url, headers, waitUntil, keyPrefix = "resumable-stream", ttlSeconds = 86_400, leaseSeconds } = options
  const target = (id) => ({ url: `${url}/${keyPrefix}/${encodeURIComponent(id)}`, headers, fetch: retryingFetch })

  async function hasExistingStream(id) {
    const { exists, streamClosed } = await DurableStream.head(target(id))
    if (!exists) return null
    return streamClosed ? "DONE" : true
  }

  async function resumeExistingStream(id, skipCharacters) {
    const state = await hasExistingStream(id)
    if (state === null) return undefined
    return state === "DONE" ? null : follow(target(id), skipCharacters)
  }

  async function resumableStream(id, makeStream, skipCharacters) {
    const write = writerFetch({ will: { error: "The stream is incomplete, because its writer failed." }, leaseSeconds })
    const handle = new DurableStream({ ...target(id), contentType: "application/json", fetch: write })
    try {
      await handle.create({ ttlSeconds })
      // Only one caller can append with this Stream-Seq. Unlike status 201, the result survives a lost response.
      await handle.append('""', { seq: "0" })
      const done = writeAll(handle, makeStream()).catch(console.error).finally(write.stop)
      waitUntil?.(done)
    } catch (error) {
      write.stop()
      if (error.status === 409) return resumeExistingStream(id, skipCharacters)
      throw error
    }
    return follow(target(id), skipCharacters)
  }

  return { resumableStream, createNewResumableStream: resumableStream, resumeExistingStream, hasExistingStream }
}

async function follow(target, skip = 0) {
  const response = await stream({ ...target, live: "long-poll", json: true })
  async function* texts() {
    for await (const record of response.jsonStream()) {
      if (record.error) throw new Error(record.error)
      if (record.length > skip) yield record.slice(skip)
      skip = Math.max(0, skip - record.length)
    }
  }
  return ReadableStream.from(texts())
}
