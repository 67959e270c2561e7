import { createResumableStreamStore } from "../../src/adapters/assistant-ui.ts"
import { Mainstem } from "../../src/index.ts"

const mainstem = new Mainstem({ url: process.env.STREAMS_URL!.split(","), token: process.env.STREAMS_KEY })

export function createInMemoryResumableStreamStore() {
  const store = createResumableStreamStore(mainstem, { prefix: `${crypto.randomUUID()}/`, leaseSeconds: 60 })
  return Object.assign(store, { dispose() {} })
}
