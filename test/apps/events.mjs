// Books amounts with examples/events in concurrent calls until SIGTERM, and prints the result for each ID. A second
// start with the same name repeats the same IDs. With APPENDS, the process dies when this many appends are stored,
// before their caller has the last response. Usage:
//   node events.mjs NAME [APPENDS]
import { book } from "../../examples/events/accounts.mjs"

const [name, appendsMax] = process.argv.slice(2)
const send = fetch
let appends = 0
globalThis.fetch = async (url, init) => {
  const response = await send(url, init)
  if (init.method === "POST" && response.ok && ++appends === Number(appendsMax)) process.kill(process.pid, "SIGKILL")
  return response
}

let isStopped = false
process.on("SIGTERM", () => (isStopped = true))

// The withdrawals exceed the deposits, so the calls compete for the last units.
async function work(lane) {
  for (let i = 0; !isStopped; i++) {
    const account = i % 10 ? "ada" : "bob"
    const id = `${name}-${lane}-${i}`
    console.log(id, (await book(account, i % 3 ? -10 : 15, id)) ? "booked" : "refused")
  }
}
await Promise.all([0, 1, 2].map(work))
