import { Mainstem, NotFoundError, path } from "@mainstem/sdk"

const url = (process.env.DS_URL ?? "http://127.0.0.1:4437").split(",")
export const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

/** Computes the state of an account from its last snapshot and the later events. */
async function load(name) {
  const state = { balance: 0, events: 0, offset: "-1" }
  try {
    const options = { from: { checkpoint: "snapshot" }, live: false }
    for await (const batch of mainstem.read(name, options)) {
      for (const message of batch.messages) {
        if (message.type === "snapshot") {
          state.balance = message.balance
          state.events = 0
        } else {
          state.balance += message.amount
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
    const { balance, events, offset } = await load(name)
    const isCovered = balance + amount >= 0
    if (!isCovered && offset === "-1") return false
    const messages = [{ type: "booked", id, amount }]
    const headers = { "If-Match": isCovered ? `"${offset}"` : '"never"' }
    const options = { id, create: true, headers }
    if (events >= 100) {
      messages.unshift({ type: "snapshot", balance })
      options.checkpoint = "snapshot"
    }
    try {
      await mainstem.appendAll(name, messages, options)
      return true
    } catch (error) {
      if (error.status !== 412) throw error
      if (!isCovered) return false
    }
  }
}
