import { setTimeout as sleep } from "node:timers/promises"
import { db, mainstem } from "./clients.mjs"

async function relay() {
  const { rows } = await db.query("SELECT * FROM outbox ORDER BY position LIMIT 500")
  const sent = []
  async function send({ position, id, stream, event }) {
    await mainstem.append(stream, event, { id, create: true })
    sent.push(position)
  }
  await Promise.all(rows.map((row) => send(row).catch(console.error)))
  await db.query("DELETE FROM outbox WHERE position = ANY($1)", [sent])
  return sent.length
}

for (;;) {
  const count = await relay().catch(console.error)
  if (!count) await sleep(200)
}
