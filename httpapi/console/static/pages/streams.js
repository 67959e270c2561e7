import { creatablePrefix, escapeName, may, mayDeleteFolder, write } from "../lib/api.js"
import { liveSignal } from "../lib/connection.js"
import { deleteFolder } from "../lib/deletion.js"
import {
  badge, button, confirmByName, dialog, displayName, empty, field, fill, go, h, heading, icon, refill, search,
  streamLink, table, toast,
} from "../lib/dom.js"
import { RESERVED } from "../lib/errors.js"
import { Listing } from "../lib/folder.js"
import { bytes, count, duration, expiry, relative } from "../lib/format.js"
import { findInner, inner, innerSwitch } from "../lib/inner.js"
import { findChats, labelList, otherLabels, titleLink } from "../lib/labels.js"
import { Largest, LARGEST_MAX } from "../lib/largest.js"
import { leaseOf } from "../lib/runs.js"
import { LiveUsage, pauseAfter } from "../lib/usage.js"

// From this age on, the page says that its sizes can be behind.
const OLD_COUNT_MS = 5000

export const folderOf = (name) => name.slice(0, name.lastIndexOf("/") + 1)
export const stateBadge = (stream) => !stream.closed ? badge("Open", "ok")
  : stream.close_reason === "lease_expired" ? badge("Writer failed", "critical") : badge("Closed")

/** @param {Quota | undefined} quota */
const quotaText = (quota) => quota && [quota.max_bytes && `${bytes(quota.used_bytes)} of ${bytes(quota.max_bytes)}`,
  quota.max_streams && `${quota.used_streams} of ${count(quota.max_streams, "stream")}`].filter(Boolean).join(", ")

// breadcrumbs returns a name with links to its folders.
export function breadcrumbs(name) {
  const parts = name.split("/")
  return ["Streams", ...parts.map(displayName)].map((part, i) => i === parts.length ? part : [
    h("a.muted", { href: `#/streams/${[...parts.slice(0, i), ""].join("/")}` }, part || "(empty)"),
    h("span.muted", " / ")])
}

export default async function streams({ place, poll, signal }) {
  const list = h("div"), title = h("div", heading("Streams")), state = h("span", { role: "status" })
  let prefix = place.argument, view, opened, timer
  const open = async () => {
    place.set({}, prefix)
    opened?.abort()
    opened = new AbortController()
    const context = { place, prefix, label: label.value.trim(), signal: AbortSignal.any([signal, opened.signal]), drawSoon, open }
    const next = await (order === "Size" ? bySize : byName)(context, view)
    if (context.signal.aborted) return
    view = { ...next, signal: context.signal }
    // refill would keep buttons with the handlers of the previous view. The focus moves to the new button.
    const focused = list.contains(document.activeElement) && document.activeElement
    for (const element of [title, list]) fill(element)
    draw()
    if (focused) [...list.querySelectorAll("button")].find((b) => b.isEqualNode(focused))?.focus()
  }
  const drawSoon = (delay = 100) => (timer ??= setTimeout(draw, delay))
  const draw = () => {
    timer = clearTimeout(timer)
    if (!view || view.signal.aborted) return
    const folder = folderOf(prefix), { summary, actions, status, content } = view.render()
    refill(title, heading(folder ? breadcrumbs(folder.slice(0, -1)) : "Streams", summary, actions,
      folder && folder === prefix && mayDeleteFolder(folder) && button("Delete folder", () => deleteFolder(prefix, reopen), "danger"),
      may("create") && button("Create stream", () => createStream(folderOf(prefix) || creatablePrefix()), "primary")))
    refill(state, status)
    refill(list, content)
  }
  const reopen = () => open().catch((error) => toast(error.message))
  const openFirstPage = () => {
    place.set({ after: undefined, last: undefined })
    reopen()
  }
  const input = search("Search by prefix", () => {
    prefix = escapeName(input.value.trimStart())
    openFirstPage()
  }, displayName(prefix))
  const label = place.search("label", "Label, such as state=running", openFirstPage)
  let [orderSwitch, order] = place.choice("Sort", ["Name", "Size"], (name) => {
    order = name
    openFirstPage()
  })
  await poll(async () => {
    if (!view || view.signal.aborted) return open()
    await view.update?.()
    draw()
  }, 3000)
  return [title, h("div.card", h("div.bar.row", state, input, label, h("div.row", h("small", "Sort by"), orderSwitch)), list)]
}

// byName is the live view of one page. The address has the start of each page up to it, because a listing cannot go backwards.
async function byName({ place, prefix, label, signal, drawSoon, open }, previous) {
  const starts = () => place.query.getAll("after").map((after, i) => ({ after, name: place.query.getAll("last")[i] ?? "" }))
  const listing = new Listing(prefix, starts().at(-1) ?? { after: "", name: "" }, signal, label)
  const usage = previous?.usage?.prefix === prefix ? previous.usage : new LiveUsage(prefix)
  let chats = new Map(), chatsDue = 0
  const recount = () => usage.countIfDue(signal).then((hasCounted) => hasCounted && drawSoon(), () => {})
  const updateChats = async () => {
    const start = Date.now(), folders = [...listing.entries.values()].filter((s) => s.folder).map((s) => s.name)
    if (start < chatsDue) return
    chatsDue = Infinity
    chats = await findChats(prefix, listing.start.after, folders, signal).catch(() => chats)
    chatsDue = Date.now() + pauseAfter(Date.now() - start)
    drawSoon()
  }
  await listing.load()
  listing.follow(drawSoon, (event, folder) => usage.receive(event, folder))
  recount()
  updateChats()
  const update = async () => {
    if (!listing.isLive) await listing.load()
    recount()
    updateChats()
  }
  const render = () => {
    const all = [...listing.entries.values()], innerNames = findInner(label ? [] : all), folder = folderOf(prefix)
    const shown = all.filter((s) => inner.isShown || !innerNames.has(s.name)).sort((a, b) => !a.folder - !b.folder || (a.name < b.name ? -1 : 1))
    const isOld = usage.total && (usage.isOutdated || !listing.isLive || label) && Date.now() - usage.countedAt > OLD_COUNT_MS
    const turn = (text, startsOf) => button(text, () => {
      const to = startsOf()
      place.set({ after: to.map((s) => s.after), last: to.map((s) => s.name) })
      return open()
    })
    return {
      summary: [totalText(usage.total, usage.isPartial), isOld && [" · counted ", relative(usage.countedAt)]],
      actions: [
        folder && all.flatMap(leaseOf).some((l) => l.stem === `${folder}${l.key}.` && (l.closed || l.lease_seconds)) &&
          button("Show runs", () => go(`#/runs/${folder}`)),
        usage.isPartial && !usage.countsAll && button("Count all", () => {
          usage.countAll()
          drawSoon()
          return recount()
        })],
      status: listing.isLive ? badge("Live", "ok") : badge(liveSignal().aborted ? "Polling" : "Connecting"),
      content: [!all.length ? noStreams(prefix, label) : !shown.length ? empty("Only inner streams", "They belong to the packages.")
        : entries(shown, prefix, { usage, chats }), innerNames.size > 0 && innerSwitch(drawSoon),
      (listing.next || starts().length > 0) && h("div.bar.row", h("small.grow", `Page ${starts().length + 1}`),
        starts().length > 0 && turn("Previous", () => starts().slice(0, -1)),
        listing.next && turn("Next", () => starts().concat(listing.next ?? [])))],
    }
  }
  return { update, render, usage }
}

// bySize is a snapshot, because it takes a walk over all streams. It includes inner streams, which can be the largest ones.
function bySize({ prefix, label, signal, drawSoon, open }) {
  const largest = new Largest(prefix, label)
  const deleted = ({ name, folder }) => {
    if (folder) return open() // The user may have cancelled halfway.
    largest.remove(name)
    drawSoon()
  }
  largest.walk(signal, () => drawSoon(500)) // Drawing after each page would slow the walk.
  const render = () => {
    const { entries: rows, total, compared, finishedAt, error } = largest
    const folders = new Map(rows.map((row) => [row.name, row]))
    const note = error ? h("p.banner.critical", { role: "alert" }, "The list is incomplete. ", error.message)
      : finishedAt ? h("small", rows.length === LARGEST_MAX && `The ${LARGEST_MAX} largest entries. `, "Measured ", relative(finishedAt), ".")
        : [h("progress", { "aria-label": "Measured streams" }), h("small", `${count(Math.max(compared, total?.streams ?? 0), "stream")} so far`)]
    return {
      summary: totalText(total, !finishedAt),
      status: error ? badge("Incomplete", "warning") : badge(finishedAt ? "Snapshot" : "Measuring"),
      content: [h("div.bar.row", h("div.grow", note), (finishedAt || error) && button("Measure again", open)),
        rows.length ? entries(rows, prefix, { usage: { folders }, deleted, folderQuery: "?sort=Size" }) : finishedAt && noStreams(prefix, label)],
    }
  }
  return { render }
}

const totalText = (total, isPartial) => !total?.streams ? "A slash in a name creates a folder."
  : [isPartial && "At least ", count(total.streams, "stream"), ` · ${bytes(total.size_bytes)}`,
    !isPartial && total.last_write_at && [" · last write ", relative(total.last_write_at)], total.quota && ` · quota: ${quotaText(total.quota)}`]

function noStreams(prefix, label) {
  if (!prefix) return empty("No streams", label ? "No stream has this label." : "New streams appear here.")
  return empty("No streams", [`No name begins with ${displayName(prefix)}${label ? " and has this label" : ""}.`, !prefix.endsWith("/") &&
    " The search matches only the start of a name, including its folders. To find chat/room-1, type chat/ro, not room-1."])
}

// entries calls deleted after the user has deleted one of the rows.
function entries(rows, prefix, { usage, chats = new Map(), deleted = () => {}, folderQuery = "" }) {
  const short = (s) => displayName(s.name.split("/").slice(prefix.split("/").length - 1).join("/") || s.name)
  const blankForFolders = (cell) => (s) => s.folder ? "" : cell(s)
  const figures = (s) => (s.folder ? usage.folders.get(s.name) : s) ?? {}
  const isPartial = (s) => s.name === usage.partialFolder, least = (s) => isPartial(s) ? "≥ " : ""
  const labelled = (s) => s.folder ? chats.get(s.name) : s
  return table("Streams", rows, {
    Name: (s) => s.folder ? h("a", { href: `#/streams/${s.name}${folderQuery}` }, icon("folder"), short(s))
      : streamLink(s.name, [icon("streams"), short(s)]),
    Title: rows.some((s) => labelled(s)?.labels?.title) && ((s) => titleLink(labelled(s))),
    Labels: rows.some((s) => otherLabels(labelled(s)).length) && ((s) => labelList(labelled(s))),
    Content: (s) => h("p.muted", s.content_type ?? (figures(s).streams ? least(s) + count(figures(s).streams, "stream") : "Folder")),
    Size: (s) => figures(s).name && least(s) + bytes(figures(s).size_bytes),
    Quota: rows.some((s) => figures(s).quota) && ((s) => quotaText(figures(s).quota)),
    "Last write": (s) => isPartial(s) ? undefined : relative(figures(s).last_write_at),
    State: rows.some((s) => !s.folder) && blankForFolders(stateBadge),
    TTL: rows.some(expiry) && blankForFolders(expiry),
    Lease: rows.some((s) => s.lease_seconds) && blankForFolders((s) => duration(s.lease_seconds)),
    Actions: may("delete") && ((s) => h("div.row", (s.folder ? mayDeleteFolder(s.name) : s.actions?.includes("delete")) &&
      button("Delete", () => (s.folder ? deleteFolder : deleteStream)(s.name, () => deleted(s)), "danger", displayName(s.name)))),
  })
}

export function createStream(suggested) {
  const types = ["application/json", "text/plain", "application/octet-stream"]
  dialog("Create a stream", [
    field("Name", { name: "name", value: displayName(suggested), required: true, placeholder: "chat/room-1" }),
    h("label", "Content type", h("select", { name: "type" }, types.map((type) => h("option", type)))),
    field("TTL in seconds", { name: "ttl", type: "number", min: 1 }, "Optional. An unused stream then expires."),
  ], "Create", ({ name, type, ttl }) =>
    createAndOpen(name, { "Content-Type": type, ...(ttl && { "Stream-TTL": ttl }) }))
}

// createAndOpen drops the spaces around each segment, which come from pasting. Typing %20 keeps one.
export async function createAndOpen(typed, headers) {
  const name = typed.split("/").map((segment) => segment.trim()).join("/")
  if (!name) throw new Error("Enter a name, such as chat/room-1.")
  if (/^__ds(\/|$)/.test(name)) throw new Error(RESERVED) // The request would reach that API.
  await write("PUT", name, { ...headers, "If-None-Match": "*" }) // Without the condition, PUT also succeeds if the stream exists.
  go(`#/stream/${escapeName(name)}`)
}

export function deleteStream(name, deleted) {
  confirmByName("Delete", displayName(name), "The stream and its data are deleted. Forks keep their data.", async () => {
    await write("DELETE", name)
    toast(`Deleted ${displayName(name)}.`)
    deleted()
  })
}
