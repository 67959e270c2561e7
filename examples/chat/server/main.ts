import { develop } from "./develop.ts"
import { startServer } from "./server.ts"

const { STREAMS_URL, STREAMS_PRIVATE_KEY = "" } = process.env
await (STREAMS_URL ? startServer(STREAMS_URL, STREAMS_PRIVATE_KEY) : develop())
