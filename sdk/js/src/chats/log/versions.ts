// The versions of a message are the messages with the same parent. The log has no list of them. But each one is the
// step that follows this parent, or a `branch` entry that opens it. An ordinary turn reads no such entry.
//
// The search is limited. A page of a very long chat can lack a version that was made much later than its messages and
// then left again. `chats.branches` still lists it.
import { GoneError, ignore } from "../../errors.ts"
import { beginsMessage } from "../format/events.ts"
import type { Versions } from "../format/views.ts"
import type { Log } from "./log.ts"
import { deletedIds, type Node, otherLeaves } from "./tree.ts"

// A search follows the `branch` entries through this number of sections of the log. Each can cost a read.
const sectionsMax = 32
const sectionEntries = 64
const stepTypes = ["message", "results", "run", "end"]

/**
 * Returns the versions of those messages at which the chat has branched. `nodes` is a part of a branch, newest first.
 */
export async function versionsOf(log: Log, nodes: Node[]): Promise<[string, Versions][]> {
  const since = nodes.at(-1)?.parent ?? -1
  if (!nodes.length || (log.state.branches ?? -1) <= since) return []
  const openings = new Map<number, number | undefined>()
  // Most versions are made before the chat goes on. The second search finds them even in a much older page.
  if (!(await addOpenings(log, log.state.branches, since, openings))) {
    const state = await log.next(nodes[0]!.last, ["state"])
    await addOpenings(log, state && (await log.stateAt(state.number))?.state.branches, since, openings)
  }
  const deleted = await deletedIds(log)
  const versions: [string, Versions][] = []
  for (const { id, first, parent } of nodes) {
    const places = [...openings].flatMap(([number, opens]) => (opens === parent ? [number] : []))
    if (!places.length) continue
    const firsts = new Set([first])
    for (const place of [parent ?? -1, ...places]) {
      const other = await messageAfter(log, place, parent)
      if (other && !deleted.has(other.id)) firsts.add(other.first)
    }
    const sorted = [...firsts].sort((a, b) => a - b)
    versions.push([id, { index: sorted.indexOf(first), branches: sorted.map((number) => `v${number}`) }])
  }
  return versions
}

/**
 * Turns the ID of a version into that of a branch: the current one if it has the version, or else the one that was left
 * last. It returns any other ID unchanged.
 */
export async function branchOf(log: Log, id: string): Promise<string> {
  if (!/^v\d{1,15}$/.test(id)) return id
  const first = +id.slice(1)
  const visited = new Set<number>()
  const leadsToFirst = async (number: number | undefined) => {
    while (number !== undefined && number > first && !visited.has(number)) {
      visited.add(number)
      number = ((await log.get(number).catch(ignore(GoneError))) as { parent?: number } | undefined)?.parent
    }
    return number === first
  }
  if (await leadsToFirst(log.state.head)) return `${log.state.head}`
  for await (const leaf of otherLeaves(log, first)) if (await leadsToFirst(leaf)) return `${leaf}`
  return id
}

// Collects what each `branch` entry from `number` down to `since` opens. It returns `false` if it has ended earlier.
async function addOpenings(
  log: Log,
  number: number | undefined,
  since: number,
  openings: Map<number, number | undefined>,
) {
  const sections = new Set<number>()
  while (number !== undefined && number > since) {
    if (sections.add(Math.floor(number / sectionEntries)).size > sectionsMax) return false
    const entry = await log.expect(number, "branch").catch(ignore(GoneError))
    if (!entry) break
    openings.set(number, entry.opens)
    number = entry.previous !== undefined && entry.previous < number ? entry.previous : undefined
  }
  return true
}

// Returns the message that begins with the next step after an entry, if it has this parent and a tab can show it.
async function messageAfter(log: Log, place: number, parent: number | undefined) {
  const { number: first = 0, entry } = (await log.next(place, [...stepTypes, "branch"])) ?? {}
  if (entry?.type === "message" && entry.parent === parent && !entry.replaces) return { id: entry.message.id, first }
  if (entry?.type !== "run" || entry.parent !== parent || entry.continues !== undefined) return undefined
  const end = (await log.next(first, stepTypes))?.entry
  const isShown = end?.type === "end" && beginsMessage(end.events)
  return isShown && end.parent === first ? { id: end.messageId, first } : undefined
}
