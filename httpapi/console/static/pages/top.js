import { getCluster } from "../lib/api.js"
import { card, empty, h, heading, refill, table } from "../lib/dom.js"
import { count, number } from "../lib/format.js"

const busiest = { clients: "Busiest clients", streams: "Busiest streams", folders: "Busiest folders" }
const refused = { backends: "Backends without access", limits: "Refused by a limit",
  requests: "Invalid or unauthorised requests", conflicts: "Conflicts" }

export default async function top({ poll }) {
  const content = h("div.stack")
  await poll(async () => {
    const { requests, lists, missing, cut = [] } = await getCluster("top")
    const cards = (titles, columns) => Object.entries(titles).map(([list, title]) =>
      lists[list].length > 0 && card(title, table(title, lists[list], columns),
        cut.includes(list) && h("p.muted", `There are more. Only the ${lists[list].length} highest counts are shown.`)))
    refill(content, h("p.muted", `${count(requests, "request")} in the last 5 to 10 minutes, or since a folder was erased. ` +
      `On a busy cluster, the counts are estimates.`),
      missing.length > 0 && h("p.banner.warning", `Not included: ${missing.join(", ")} (no response, or older than version 0.9.0).`),
      requests === 0 && h("div.card", empty("No recent requests", "Clients appear here as soon as they read or write.")),
      cards(busiest, { Name: nameOf, Requests: (r) => number(r.count),
        Share: (r) => `${Math.floor(100 * r.count / Math.max(requests, r.count))} %` }),
      cards(refused, { Who: (r) => [`${r.party} `, nameOf(r)], Requests: (r) => number(r.count), Reason: (r) => r.reason,
        Why: (r) => (r.limit ?? r.detail) && h("p.muted", r.limit ?? r.detail) }))
  })
  return [heading("Top", "The busiest and the most refused clients, streams and folders of the cluster."), content]
}

// nameOf escapes the characters that could hide or reorder a part of a name.
export const nameOf = ({ name }) => h("code", name.replace(/[\p{C}\p{DI}]/gu, (c) => `\\u{${c.codePointAt(0).toString(16)}}`))
