import { Mainstem, NotFoundError, path } from "@mainstem/sdk"

const url = (process.env.DS_URL ?? "http://127.0.0.1:4437").split(",")
export const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

export function ignoreMissing(error) {
  if (!(error instanceof NotFoundError)) throw error
}

function apply(state, { id, amount, seq = 0, from }) {
  state.balance += amount
  state.seq = Math.max(state.seq, seq)
  state.ids = [...state.ids.slice(-999), id]
  if (from) state.received[from.stream] = from.seq
}

/** Computes the state of an account from its last snapshot and the later events. */
async function load(name) {
  const state = { balance: 0, seq: 0, ids: [], received: {} }
  let events = 0
  let offset = "-1"
  try {
    const options = { from: { checkpoint: "snapshot" }, live: false }
    for await (const batch of mainstem.read(name, options)) {
      for (const { type, ...fields } of batch.messages) {
        if (type === "snapshot") {
          Object.assign(state, fields)
          events = 0
        } else {
          apply(state, fields)
          events++
        }
      }
      offset = batch.offset
    }
  } catch (error) {
    ignoreMissing(error)
  }
  return { state, events, offset }
}

/** Books an amount once for each ID. It returns false if the balance is too low. */
export async function book(account, amount, id, { to, from } = {}) {
  if (!Number.isSafeInteger(amount) || !id) {
    throw new TypeError("Pass a whole amount and an ID.")
  }
  if (to !== undefined && (!to || amount >= 0)) {
    throw new TypeError("A transfer needs a recipient and a negative amount.")
  }
  if (to) path`accounts/${to}` // Refuse an invalid name before the money leaves.
  const name = path`accounts/${account}`
  for (;;) {
    const { state, events, offset } = await load(name)
    if (state.ids.includes(id)) return true
    if (from && state.received[from.stream] >= from.seq) return true
    const balance = state.balance + amount
    if (!Number.isSafeInteger(balance)) throw new RangeError("The balance is too large.")
    const isCovered = balance >= 0
    if (!isCovered && offset === "-1") return false
    const seq = Math.max(state.seq + 1, Date.now())
    const messages = [{ type: "booked", id, amount, seq, to, from }]
    const headers = { "If-Match": isCovered ? `"${offset}"` : '"never"' }
    const options = { id, create: true, headers }
    if (events >= 100) {
      messages.unshift({ type: "snapshot", ...state })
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

/** Drops the events of an account, and keeps only its balance and its guards. */
export async function forget(account) {
  const name = path`accounts/${account}`
  const { state, offset } = await load(name)
  const options = { checkpoint: "snapshot", headers: { "If-Match": `"${offset}"` } }
  await mainstem.append(name, { type: "snapshot", ...state, ids: [] }, options)
  await mainstem.trim(name, { before: offset })
}
