// Makes deposits with examples/outbox until it is killed. The transactions commit out of order, and some roll back.
import { setTimeout as sleep } from "node:timers/promises"
import { db } from "../../examples/outbox/clients.mjs"
import { deposit } from "../../examples/outbox/deposit.mjs"

const random = (limit) => Math.floor(Math.random() * limit)
db.on("connect", (client) => client.on("error", () => {})) // The next query reports it.

async function transact(pauseMs) {
  const client = await db.connect()
  try {
    await client.query("BEGIN")
    await deposit(`a${random(20)}`, 1 + random(100), client)
    await sleep(random(pauseMs))
    await client.query(random(10) ? "COMMIT" : "ROLLBACK")
  } finally {
    client.release()
  }
}

async function work(pauseMs) {
  for (;;) await transact(pauseMs).catch((error) => (console.error(error.message), sleep(200)))
}
await Promise.all([20, 20, 50, 600].map(work))
