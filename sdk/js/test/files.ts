// The files with tests, in their order. The last one kills the nodes.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { it } from "node:test"
import "./writer.test.ts"
import "./sharing.test.ts"
import "./collecting.test.ts"
import "./reader.test.ts"
import "./live-reads.test.ts"
import "./access.test.ts"
import "./positions.test.ts"
import "./folders.test.ts"
import "./labels.test.ts"
import "./connection.test.ts"
import "./adapters.test.ts"
import "./delivery.test.ts"
import "./history.test.ts"
import "./released.test.ts"
import "./chat-format.test.ts"
import "./chat-scenarios.test.ts"
import "./chat-sequence.test.ts"
import "./chat-requests.test.ts"
import "./chats.test.ts"
import "./chat-list.test.ts"
import "./chat-files.test.ts"
import "./chat-changes.test.ts"
import "./chat-data.test.ts"
import "./runs.test.ts"
import "./runs-pages.test.ts"
import "./formats.test.ts"
import "./kept-events.test.ts"
import "./versions.test.ts"
import "./chat-model.test.ts"
import "./shared-chat.test.ts"
import "./shared-chat-model.test.ts"
import "./page-transport.test.ts"
import "./hooks.test.ts"
import "./sessions.test.ts"
import "./alone.test.ts"
import "./runtimes.test.ts"
import "./manual.test.ts"
import "./examples.test.ts"
import "./package.test.ts"
import "./frameworks.test.ts"

it("files.ts imports each file with tests", () => {
  const source = readFileSync(import.meta.filename, "utf8")
  const files = readdirSync(import.meta.dirname).filter((name) => name.endsWith(".test.ts"))
  assert.deepEqual(
    files.filter((name) => !source.includes(`\nimport "./${name}"`)),
    [],
  )
})
