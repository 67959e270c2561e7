// The files with tests, in their order. The last one kills the nodes.
import assert from "node:assert/strict"
import { readdirSync, readFileSync } from "node:fs"
import { it } from "node:test"
import "./public/writer.test.ts"
import "./public/sharing.test.ts"
import "./collecting.test.ts"
import "./public/reader.test.ts"
import "./public/live-reads.test.ts"
import "./public/access.test.ts"
import "./public/positions.test.ts"
import "./public/folders.test.ts"
import "./public/labels.test.ts"
import "./public/connection.test.ts"
import "./public/adapters.test.ts"
import "./public/delivery.test.ts"
import "./public/history.test.ts"
import "./released.test.ts"
import "./public/chat-format.test.ts"
import "./public/chat-scenarios.test.ts"
import "./public/chat-sequence.test.ts"
import "./public/chat-requests.test.ts"
import "./public/chats.test.ts"
import "./public/chat-list.test.ts"
import "./public/chat-files.test.ts"
import "./public/chat-changes.test.ts"
import "./public/chat-data.test.ts"
import "./public/runs.test.ts"
import "./public/runs-pages.test.ts"
import "./formats.test.ts"
import "./kept-events.test.ts"
import "./public/versions.test.ts"
import "./public/chat-model.test.ts"
import "./public/shared-chat.test.ts"
import "./public/shared-chat-model.test.ts"
import "./public/page-transport.test.ts"
import "./public/hooks.test.ts"
import "./public/sessions.test.ts"
import "./public/alone.test.ts"
import "./public/runtimes.test.ts"
import "./manual.test.ts"
import "./public/examples.test.ts"
import "./package.test.ts"
import "./public/frameworks.test.ts"

it("files.ts imports each file with tests", () => {
  const source = readFileSync(import.meta.filename, "utf8")
  const files = [...readdirSync(import.meta.dirname), ...readdirSync(`${import.meta.dirname}/public`).map((name) => `public/${name}`)].filter((name) => name.endsWith(".test.ts"))
  assert.deepEqual(
    files.filter((name) => !source.includes(`\nimport "./${name}"`)),
    [],
  )
})
