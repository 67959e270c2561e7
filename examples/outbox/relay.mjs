import { setTimeout as sleep } from "node:timers/promises"
import { rawJson } from "@mainstem/sdk"
import { db, mainstem } from "./clients.mjs"

const blocked = new Set() // The streams whose last append failed.
const oldestRows = "WHERE stream <> ALL($1) ORDER BY position"
const firstBlockedRows = `WHERE position IN (
  SELECT min(position) FROM outbox WHERE stream = ANY($1) GROUP BY stream
) ORDER BY random()`

// A retry would outlast the block of an erased folder, and recreate the stream.
function dropErased(error) {
  if (error.reason !== "FOLDER_BLOCKED") throw error
}

async function relay(selection) {
  const sql = `SELECT position, id, stream, event::text FROM outbox ${selection}`
  const { rows } = await db.query(`${sql} LIMIT 500`, [[...blocked]])
  const sent = []
  async function send({ position, id, stream, event }) {
    try {
      const options = { id, create: true }
      await mainstem.append(stream, rawJson(event), options).catch(dropErased)
      sent.push(position)
      blocked.delete(stream)
    } catch (error) {
      if (!blocked.has(stream)) console.error(`${stream} is blocked: ${error.message}`)
      blocked.add(stream)
    }
  }
  await Promise.all(rows.map(send))
  await db.query("DELETE FROM outbox WHERE position = ANY($1)", [sent])
  return sent.length
}

async function poll(selection, pauseMs) {
  for (;;) {
    const count = await relay(selection).catch((error) => console.error(`${error}`))
    if (!count) await sleep(pauseMs)
  }
}

await Promise.all([poll(oldestRows, 200), poll(firstBlockedRows, 2000)])
