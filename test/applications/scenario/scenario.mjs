// Reports the results of an application to its test.
import { setTimeout as sleep } from "node:timers/promises"

/** Reports a result. The test compares both values as JSON, so the scenario continues after a wrong one. */
export function check(name, got, want) {
  console.log(JSON.stringify({ check: name, got, want }))
}

/** Waits for a condition. The test ends an application that hangs. */
export async function until(condition) {
  while (!(await condition())) await sleep(50)
}

/**
 * Returns whether the node gets fewer than 10 requests in one of four observations. Each spans 20 responses of the
 * node, so a busy machine makes it longer, and cannot hide a poll. The first ones let the earlier requests end.
 */
export async function nodeComesToRest() {
  for (let observation = 0; observation < 4; observation++) {
    const counts = []
    while (counts.length <= 20) {
      const metrics = await (await fetch(`${process.env.DS_URL}/metrics`)).text()
      const lines = metrics.match(/^mainstem_http_requests_total.*/gm)
      counts.push(lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0))
      await sleep(100)
    }
    if (counts.at(-1) - counts[0] < 10) return true
  }
  return false
}
