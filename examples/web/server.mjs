// A request for / starts an answer. The page reads it directly from Mainstem with EventSource.
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { Mainstem } from "@mainstem/sdk"
import { fakeModel, origin } from "../lib/demo.mjs"

const mainstem = new Mainstem({ url: origin })
const port = process.env.PORT ?? 3002
const page = readFileSync(new URL("index.html", import.meta.url))
createServer(async (request, response) => {
  if (request.url !== "/") return response.writeHead(200, { "Content-Type": "text/html" }).end(page)
  const writer = await mainstem.writer(`chat/${crypto.randomUUID()}`, { ttlSeconds: 3600, will: "[incomplete]" })
  writer.pipe(fakeModel()).catch(console.error)
  response.writeHead(303, { Location: `/?stream=${encodeURIComponent(mainstem.url(writer.name))}` }).end()
}).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}`))
