import { develop } from "./develop.ts"
import { startServer } from "./server.ts"

// STREAMS_URL is the name in Mainstem 0.2. Without it, such a deployment would start an empty node.
const { DS_URL = process.env.STREAMS_URL, STREAMS_PRIVATE_KEY = "" } = process.env
await (DS_URL ? startServer(DS_URL, STREAMS_PRIVATE_KEY) : develop())
