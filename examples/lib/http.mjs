import { fork } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:http"
import { pipeline } from "node:stream/promises"

// serve runs handlers that take a Request and return a Response, like the routes of a web framework.
export function serve(handlers) {
  const server = createServer(async (incoming, outgoing) => {
    const { method, headers, url } = incoming
    if (!handlers[method]) return outgoing.writeHead(405).end()
    try {
      const init = { method, headers, body: method === "POST" ? incoming : null, duplex: "half" }
      const response = await handlers[method](new Request(`http://${headers.host}${url}`, init))
      await pipeline(response.body ?? [], outgoing.writeHead(response.status, Object.fromEntries(response.headers)))
    } catch (error) {
      console.error(error)
      if (!outgoing.headersSent) outgoing.writeHead(500).end()
    }
  }).listen(process.env.PORT ?? 3000, "127.0.0.1", () => process.send?.(server.address().port))
}

// startServer runs a program that calls serve, on a free port. The program ends with this process.
export async function startServer(file) {
  const child = fork(file, { env: { ...process.env, PORT: "0" } })
  process.on("exit", () => child.kill())
  const [port] = await once(child, "message")
  return { api: `http://127.0.0.1:${port}/api/chat`, kill: () => child.kill("SIGKILL") }
}
