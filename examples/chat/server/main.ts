import { develop } from "./develop.ts"
import { startServer } from "./server.ts"

const { DS_URL, STREAMS_PRIVATE_KEY = "" } = process.env
if (DS_URL && !STREAMS_PRIVATE_KEY) {
  console.error(
    "DS_URL is set, but STREAMS_PRIVATE_KEY is not.\n" +
      'To let the chat start its own node, run "unset DS_URL", and stop any node on port 4437.\n' +
      'To use your nodes, set STREAMS_PRIVATE_KEY as in "Use your own nodes" of examples/chat/README.md.',
  )
  process.exit(1)
}
await (DS_URL ? startServer(DS_URL.split(","), STREAMS_PRIVATE_KEY) : develop())
