// Starts a node and the server, and starts the server again when it has stopped. In production, your platform does this.
import { fork } from "node:child_process"
import { once } from "node:events"
import { startNode } from "./dev-node.ts"

export async function develop(): Promise<never> {
  const { url, privateKey } = await startNode()
  const env = { ...process.env, DS_URL: url, STREAMS_PRIVATE_KEY: privateKey, IS_SUPERVISED: "true" }
  for (;;) {
    const [code] = (await once(fork(process.argv[1]!, { env }), "exit")) as [number | null]
    if (code) process.exit(code) // An error, such as a port that is in use, would repeat itself.
  }
}
