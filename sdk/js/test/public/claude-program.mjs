#!/usr/bin/env node
// Stands in for the program that the Claude Agent SDK starts, in the tests of both packages. Its answer consists of all
// prompts of the session. Like the real program, it knows earlier prompts only from the transcript on its disk.
import { randomUUID } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import process from "node:process"
import { createInterface } from "node:readline"

const resumed = /--resume[= ](\S+)/.exec(process.argv.join(" "))?.[1]
const sessionId = resumed ?? randomUUID()
const project = process.cwd().replace(/[^a-z\d]/gi, "-")
const filePath = join(process.env.CLAUDE_CONFIG_DIR, "projects", project, `${sessionId}.jsonl`)
const earlier = resumed
  ? readFileSync(filePath, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line))
  : []
const send = (message) => process.stdout.write(`${JSON.stringify(message)}\n`)

if (process.argv.includes("-v")) process.exit()
for await (const line of createInterface(process.stdin)) {
  const { type, request_id, message } = JSON.parse(line)
  if (type === "control_request")
    send({ type: "control_response", response: { subtype: "success", request_id, response: {} } })
  if (type !== "user") continue
  const entry = { type, uuid: randomUUID(), parentUuid: earlier.at(-1)?.uuid ?? null, sessionId, message }
  const result = [...earlier, entry].map(({ message: { content } }) => content[0].text ?? content).join(" ")
  const costs = { duration_ms: 0, duration_api_ms: 0, num_turns: 1 }
  send({ type: "transcript_mirror", filePath, entries: [entry] })
  send({ type: "result", subtype: "success", is_error: false, session_id: sessionId, result, ...costs })
}
