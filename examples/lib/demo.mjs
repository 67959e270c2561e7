import { setTimeout as sleep } from "node:timers/promises"

// origin is the address of a node or of a load balancer.
export const origin = process.env.DS_URL?.split(",")[0] ?? "http://127.0.0.1:4437"

export const words = Array.from({ length: 50 }, (_, i) => `w${i + 1} `)

// fakeModel yields the words over five seconds.
export async function* fakeModel() {
  for (const word of words) yield await sleep(100, word)
}

// waitFor returns when condition is true. It throws after 30 seconds.
export async function waitFor(description, condition) {
  for (const deadline = Date.now() + 30_000; !condition(); await sleep(50)) {
    if (Date.now() > deadline) throw new Error(`Timeout while waiting for ${description}. Check ${origin}.`)
  }
}
