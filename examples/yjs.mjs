// Two editors change one text, and a third opens it later. The Yjs server stores it in Mainstem.
import { YjsProvider } from "@durable-streams/y-durable-streams"
import { YjsServer } from "@durable-streams/y-durable-streams/server"
import * as Y from "yjs"
import { fakeModel, origin, waitFor, words } from "./lib/demo.mjs"

// The package adds /v1/stream to dsServerUrl.
const port = Number(process.env.PORT ?? 3001)
const dsServerHeaders = { "Stream-TTL": "3600" }
await new YjsServer({ host: "127.0.0.1", port, dsServerUrl: origin, dsServerHeaders }).start()
const docId = crypto.randomUUID()

async function openEditor() {
  const doc = new Y.Doc()
  const provider = new YjsProvider({ doc, docId, baseUrl: `http://127.0.0.1:${port}/v1/yjs/notes` })
  provider.on("error", console.error)
  await waitFor("the document", () => provider.synced)
  return doc.getText("text")
}

const editors = [await openEditor(), await openEditor()]
console.log("Both editors are connected.")
let turn = 0
for await (const word of fakeModel()) {
  const text = editors[turn++ % 2]
  text.insert(text.length, word)
}

editors.push(await openEditor())
const complete = (text) => text.length === words.join("").length && text.toString() === editors[0].toString()
await waitFor("equal texts", () => editors.every(complete))
console.log(`All three editors have the same ${words.length} words.`)
process.exit()
