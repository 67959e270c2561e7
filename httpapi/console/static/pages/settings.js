import { getCluster } from "../lib/api.js"
import { badge, empty, fill, h, heading, table } from "../lib/dom.js"

const isChanged = (setting) => !/^(default|not set)/.test(setting.source)

export default async function settings({ place }) {
  const config = await getCluster("config"), list = h("div")
  const input = place.search("search", "Search settings", () => show(scope))
  let [scopes, scope] = place.choice("Scope", ["All", "Changed"], show)
  function show(selected) {
    scope = selected
    const rows = config.settings.filter((s) => s.key.includes(input.value.trim()) && (scope === "All" || isChanged(s)))
    fill(list, rows.length ? table("Settings", rows, {
      Setting: (s) => h("code", s.key),
      Value: (s) => s.value ? h("p", h("code", s.value)) : undefined,
      Source: (s) => isChanged(s) ? badge(s.source, "accent") : h("span.muted", s.source),
    }) : empty("No settings", "No setting matches the search."))
  }
  show(scope)
  return [
    heading("Settings", `Node ${config.node_id}, profile ${config.profile}. The server does not send secrets.`),
    h("div.card", h("div.bar.row", input, scopes), list),
  ]
}
