import { ConflictError, Mainstem, NotFoundError, path } from "@mainstem/sdk"

const url = (process.env.DS_URL ?? "http://127.0.0.1:4437").split(",")
export const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

const dayMs = 86_400_000

/** Computes the state of an account from its last snapshot and the later events. */
async function load(name) {
  const state = { balance: 0, ids: new Map(), events: 0, offset: "-1" }
  try {
    const options = { from: { checkpoint: "snapshot" }, live: false }
    for await (const batch of mainstem.read(name, options)) {
      for (const message of batch.messages) {
        if (message.type === "snapshot") {
          state.balance = message.balance
          state.ids = new Map(message.ids)
          state.events = 0
        } else {
          state.balance += message.amount
          state.ids.set(message.id, message.time)
          state.events++
        }
      }
      state.offset = batch.offset
    }
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error
  }
  return state
}

/** Books an amount once for each ID. It returns false if the balance is too low. */
export async function book(account, amount, id) {
  if (!Number.isSafeInteger(amount) || !id) {
    throw new TypeError("Pass a whole amount and an ID.")
  }
  const name = path`accounts/${account}`
  for (;;) {
    const { balance, ids, events, offset } = await load(name)
    if (ids.has(id)) return true
    if (balance + amount < 0) return false

    const messages = [{ type: "booked", id, amount, time: Date.now() }]
    const options = { create: true, headers: { "If-Match": `"${offset}"` } }
    if (events >= 100) {
      const recent = [...ids].filter(([, time]) => time > Date.now() - dayMs)
      messages.unshift({ type: "snapshot", balance, ids: recent })
      options.checkpoint = "snapshot"
    }
    try {
      await mainstem.appendAll(name, messages, options)
      return true
    } catch (error) {
      if (!(error instanceof ConflictError && error.reason === "TAIL_MOVED")) throw error
    }
  }
}
