import { activeOrigin, getStatusAndOverview, isAdmin, request } from "../lib/api.js"
import { badge, body, button, card, confirmByName, dialog, go, h, heading, refill, snippet, table } from "../lib/dom.js"
import { bytes, count, duration, quote, relative, wholeDuration } from "../lib/format.js"
import { signInDialog } from "./access.js"
import { tierCard } from "../lib/tier.js"

export const summary = (status, problems = status.summary.problems) => h("div", { role: "status" },
  h(`div.banner.${status.summary.level}`, h("strong", headline(status)),
    !status.summary.accepts_writes && h("p", status.summary.text.replace(/ \(for .*/, ".")),
    h("p", `Since ${new Date(status.summary.since).toLocaleString()}`),
    problems.map((problem) => h("p", `${problem.message}${since(problem)}: ${problem.fix}`))))

export const since = (problem) => problem.since ? ` (since ${new Date(problem.since).toLocaleString()})` : ""

function headline({ summary, members, concerns, conditions = [], failure_tolerance: tolerance }) {
  const voters = members.filter((m) => m.voter), replicas = members.filter((m) => m.read_replica)
  const hasQuorum = voters.filter((m) => m.reachable && !m.stalled).length > voters.length / 2
  if (!summary.accepts_writes) return hasQuorum ? "Writes are refused." : "No quorum: writes are refused."
  if (concerns?.length && members.every((m) => m.reachable)) return "A limit or a task needs attention."
  const shown = ["member_unreachable", "member_damaged"] // The sentence below has these in its numbers.
  if (conditions.some((c) => /warning|critical/.test(c.severity) && !shown.includes(c.kind))) {
    return `Writes are accepted, but ${count(summary.problems.length, "problem needs", "problems need")} attention.`
  }
  if (members.length === 1) return "The node accepts writes. It has no replicas."
  const healthy = (all, noun) => `${all.filter((m) => m.reachable && !m.damage && !m.stalled).length} of ${count(all.length, noun)}`
  const noun = replicas.length ? "voter" : "node"
  const groups = replicas.length ? `${healthy(voters, noun)} and ${healthy(replicas, "read replica")}` : healthy(members, noun)
  return `${groups} are healthy. The cluster ${tolerance ? `tolerates the loss of ${count(tolerance, noun)}`
    : `does not tolerate the loss of a ${noun}`}.`
}

export default async function cluster({ poll }) {
  const nodes = h("div.stack.current"), more = h("div.columns.current")
  await poll(async () => {
    const [status, overview] = await getStatusAndOverview()
    refill(nodes, summary(status), card("Nodes", members(status, overview)), tierCard(status))
    refill(more, card("Timeline", table("Timeline", overview.events,
      { Event: (e) => h("p", describe(e)), When: (e) => h("span.muted", relative(e.at)) })), addNode(overview))
  })
  return [heading("Cluster", "Each node stores all streams and accepts all requests.",
    activeOrigin !== location.origin ? h("a", { href: `${activeOrigin}/ui/#/cluster` }, "Manage on another node")
      : !isAdmin() && button("Sign in to manage", signInDialog)), nodes, more]
}

const describe = (e) => [h("strong", e.node), " ", { started: "started", unreachable: "became unreachable",
  reachable: "is reachable again", elected: `became the leader of term ${e.term}` }[e.kind]]

const clockOffset = (s) => Math.abs(s) < 0.001 ? "Within 1 ms" : `${duration(Math.abs(s))} ${s < 0 ? "slow" : "fast"}`

// The status has the last report of an unreachable member. Its values would look current.
const current = (cell) => (m) => m.reachable ? cell(m) : undefined

const members = (status, { clock_offsets_seconds: clocks }) => table("Nodes", status.members, {
  Node: (m) => [h("div", h("strong", m.node_id)), h("small", m.http_addr)],
  Role: (m) => [m.read_replica && [badge("Read replica"), " "], !m.reachable ? badge("Unreachable", "critical")
    : m.damage ? badge("Damaged", "critical") : m.leader ? badge("Leader", "accent")
      : !m.read_replica && badge(m.voter ? "Follower" : "Non-voter"),
  m.stalled && h("div", h("small", m.stalled)),
  m.unreachable_seconds > 0 && h("div", h("small", `last seen ${wholeDuration(m.unreachable_seconds)} ago`))],
  Lag: current((m) => count(m.lag, "entry", "entries")),
  Disk: current(({ disk }) => disk.total_bytes
    ? [`${bytes(disk.free_bytes)} free `, disk.level !== "ok" && badge(disk.level, "warning")] : undefined),
  Version: current((m) => m.version),
  Clock: current(({ node_id: id }) => id === status.node_id ? h("span.muted", "Reference")
    : Object.hasOwn(clocks, id) ? clockOffset(clocks[id]) : undefined),
  Actions: isAdmin() && activeOrigin === location.origin && status.members.length > 1 && ((m) => {
    const otherVoters = status.members.filter((o) => o !== m && o.voter).length
    return h("div.row",
      !m.leader && m.voter && m.reachable && button("Make leader", () => transfer(m.node_id), "plain", m.node_id),
      otherVoters > 0 && button("Remove", () => remove(m.node_id, m.voter && otherVoters < 3), "danger", m.node_id))
  }),
})

const change = (method, path, body) =>
  request(`/v1/cluster/${path}`, { method, body, admin: true, timeout: 60_000 }).then(() => go())

const transfer = (to) => dialog(`Make ${to} the leader`, h("p.muted", "Writes wait for a moment."), "Transfer",
  () => change("POST", "transfer-leader", JSON.stringify({ to })))

const remove = (id, losesTolerance) => confirmByName("Remove", id,
  ["The node leaves the cluster and stops.", losesTolerance && " The cluster then tolerates no failure."],
  () => change("DELETE", `members/${encodeURIComponent(id)}`))

function addNode({ join_address: address, join_flags: access = [] }) {
  const show = (text, flags) => card("Add a node", body(h("p.muted", text),
    flags && snippet(["mainstem serve --node-id NAME", ...flags,
      ...access.map((flag) => flag.replace(/=(.*)/, (_, value) => `=${quote(value)}`)),
      `--join ${quote(address)}`].join(" \\\n  "))))
  const same = "Give the node the same key files, secrets and other settings as this one."
  if (!address) return show("This node accepts no other nodes. Use mainstem serve with a join token to run a cluster.")
  if (address.startsWith("127.")) {
    return show(`Only nodes on the same machine can join. Replace NAME, and use free ports. ${same}`,
      ["--data-dir NAME --addr 127.0.0.1:4467", "--peer-addr 127.0.0.1:4468", "--gossip-addr 127.0.0.1:4469"])
  }
  return show(`Run this command on the new machine. Replace NAME and HOST. ${same}`,
    ["--data-dir /var/lib/mainstem", "--peer-addr HOST:4438 --gossip-addr HOST:4439"])
}
