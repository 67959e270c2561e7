// A request for / starts an answer. The page reads it directly from Mainstem with EventSource.
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { fakeModel, origin } from "../lib/demo.mjs"
import { startWriter } from "../lib/writer.mjs"

const port = process.env.PORT ?? 3002
const page = readFileSync(new URL("index.html", import.meta.url))
createServer(async (request, response) => {
  if (request.url !== "/") return response.writeHead(200, { "Content-Type": "text/html" }).end(page)
  const url = `${origin}/v1/stream/chat/${crypto.randomUUID()}`
  const { done } = await startWriter(url, fakeModel(), { will: "[incomplete]" })
  done.catch(console.error)
  response.writeHead(303, { Location: `/?stream=${encodeURIComponent(url)}` }).end()
}).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}`))
