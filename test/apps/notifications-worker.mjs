// Sends the notifications "USER NAME 0", "USER NAME 1" and so on, like a worker that empties a queue. A new process
// begins with 0 again. The parent sends how many are queued, and receives how many were stored.
import { once } from "node:events"
import { notify } from "../../examples/notifications/notify.mjs"

const [name, ...users] = process.argv.slice(2)
let queued = 0
process.on("message", (count) => (queued = count)).on("disconnect", () => process.exit())
for (let n = 0; ; n++) {
  while (n >= queued) await once(process, "message")
  await Promise.all(users.map((user) => notify(user, `${name}-${n}`, `${user} ${name} ${n}`)))
  process.send(n + 1)
}
