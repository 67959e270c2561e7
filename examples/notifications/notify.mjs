import { Mainstem, path } from "@mainstem/sdk"

const url = process.env.DS_URL.split(",")
const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

export async function notify(user, id, text) {
  await mainstem.append(path`users/${user}/notifications`, { id, text }, {
    create: { ttlSeconds: 30 * 86400 },
    headers: { "Producer-Id": path`${id}`, "Producer-Epoch": "0", "Producer-Seq": "0" },
  })
}
