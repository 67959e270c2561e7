import { createResumableStreamStore } from "../../../src/adapters/assistant-ui.ts"
import { Mainstem } from "../../../src/index.ts"

const mainstem = new Mainstem({ url: process.env.DS_URL!.split(","), token: process.env.DS_TOKEN })

export function createInMemoryResumableStreamStore() {
  const store = createResumableStreamStore(mainstem, { prefix: `${crypto.randomUUID()}/`, leaseSeconds: 60 })
  return Object.assign(store, { dispose() {} })
}
