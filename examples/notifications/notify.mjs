import { Mainstem, path } from "@mainstem/sdk"

const url = process.env.DS_URL.split(",")
const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

export async function notify(user, id, text) {
  if (!id) throw new TypeError("Pass an ID.")
  const options = { id, create: { ttlSeconds: 30 * 86400 } }
  await mainstem.append(path`users/${user}/notifications`, { id, text }, options)
}
