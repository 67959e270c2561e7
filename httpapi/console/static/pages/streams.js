import { creatablePrefix, escapeName, may, mayDeleteFolder, write } from "../lib/api.js"
import { liveSignal } from "../lib/connection.js"
import { deleteFolder } from "../lib/deletion.js"
import {
  badge, button, confirmByName, dialog, displayName, empty, field, go, h, heading, icon, refill, search, streamLink,
  table, toast,
} from "../lib/dom.js"
import { Listing, measure } from "../lib/folder.js"
import { bytes, count, duration, expiry, relative } from "../lib/format.js"
import { findInner, inner, innerSwitch } from "../lib/inner.js"
import { findChats, labelList, otherLabels, titleLink } from "../lib/labels.js"
import { leaseOf } from "../lib/runs.js"

const folderOf = (name) => name.slice(0, name.lastIndexOf("/") + 1)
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
  const names = place.query.getAll("last")
  let prefix = place.argument
  // starts has the start of each page up to the current one, because a listing cannot go backwards.
  let starts = [{ after: "", name: "" }, ...place.query.getAll("after").map((after, i) => ({ after, name: names[i] ?? "" }))]
  let listing, opened, usage, countsAll, countDue, timer, chats = new Map()
  const open = async () => {
    place.set({ after: starts.slice(1).map((s) => s.after), last: starts.slice(1).map((s) => s.name) }, prefix)
    opened?.abort()
    opened = new AbortController()
    const next = new Listing(prefix, starts.at(-1), AbortSignal.any([signal, opened.signal]), label.value.trim())
    await next.load()
    if (next.signal.aborted) return
    listing = next
    listing.follow(drawSoon)
    countDue = 0
    recount()
    draw()
  }
  // The events do not cover the streams in subfolders. A pause after each count limits its share of the server.
  const recount = async () => {
    if (Date.now() < countDue) return
    const start = Date.now(), { signal } = listing
    countDue = Infinity
    const folders = [...listing.entries.values()].filter((s) => s.folder).map((s) => s.name)
    const [result, found] = await Promise.all([measure(prefix, countsAll, signal).catch(() => {}),
      findChats(prefix, listing.start.after, folders, signal).catch(() => chats)])
    if (signal.aborted) return
    usage = result
    chats = found
    countDue = Date.now() + Math.min(60_000, 30 * (Date.now() - start))
    draw()
  }
  const drawSoon = () => (timer ??= setTimeout(draw, 100))
  const draw = () => {
    timer = clearTimeout(timer)
    if (listing.signal.aborted) return
    const folder = folderOf(prefix), { total, isPartial } = usage ?? {}
    const turn = (text, to) => button(text, () => {
      starts = to()
      return open()
    })
    refill(title, heading(folder ? breadcrumbs(folder.slice(0, -1)) : "Streams",
      !total?.streams ? "A slash in a name creates a folder." : [isPartial && "At least ", count(total.streams, "stream"),
        ` · ${bytes(total.size_bytes)}`, !isPartial && total.last_write_at && [" · last write ", relative(total.last_write_at)],
        total.quota && ` · quota: ${quotaText(total.quota)}`],
      folder && [...listing.entries.values()].flatMap(leaseOf).some((l) => l.stem === `${folder}${l.key}.` && (l.closed || l.lease_seconds)) &&
        button("Show runs", () => go(`#/runs/${folderOf(prefix)}`)),
      isPartial && !countsAll && button("Count all", () => (countsAll = true, open())),
      folder && folder === prefix && mayDeleteFolder(folder) && button("Delete folder", () => deleteFolder(prefix), "danger"),
      may("create") && button("Create stream", () => createStream(folderOf(prefix) || creatablePrefix()), "primary")))
    refill(state, listing.isLive ? badge("Live", "ok") : badge(liveSignal().aborted ? "Polling" : "Connecting"))
    const all = [...listing.entries.values()], innerNames = findInner(listing.query.label ? [] : all)
    const shown = all.filter((s) => inner.isShown || !innerNames.has(s.name))
    refill(list, listing.query.label && !all.length ? empty("No streams", "No stream has this label.")
      : all.length && !shown.length ? empty("Only inner streams", "They belong to the packages.")
      : entries(shown, prefix, usage, chats), innerNames.size > 0 && innerSwitch(draw), (listing.next || starts.length > 1) &&
      h("div.bar.row", h("small.grow", `Page ${starts.length}`),
        starts.length > 1 && turn("Previous", () => starts.slice(0, -1)),
        listing.next && turn("Next", () => listing.next ? [...starts, listing.next] : starts)))
  }
  const input = search("Search by prefix", () => {
    prefix = escapeName(input.value)
    starts = starts.slice(0, 1)
    usage = countsAll = undefined
    open().catch((error) => toast(error.message))
  }, displayName(prefix))
  const label = place.search("label", "Label, such as state=running", () => {
    starts = starts.slice(0, 1)
    open().catch((error) => toast(error.message))
  })
  await poll(async () => {
    if (!listing || listing.signal.aborted) return open()
    if (!listing.isLive) await listing.load()
    recount()
    draw()
  }, 3000)
  return [title, h("div.card", h("div.bar.row", state, input, label), list)]
}

function entries(rows, prefix, usage, chats) {
  if (!rows.length) return empty("No streams", prefix ? `No name begins with ${displayName(prefix)}.` : "New streams appear here.")
  rows.sort((a, b) => !a.folder - !b.folder || (a.name < b.name ? -1 : 1))
  const short = (s) => displayName(s.name.split("/").slice(prefix.split("/").length - 1).join("/") || s.name)
  const blankForFolders = (cell) => (s) => s.folder ? "" : cell(s)
  const figures = (s) => (s.folder ? usage?.folders.get(s.name) : s) ?? {}
  const isPartial = (s) => s.name === usage?.partialFolder, least = (s) => isPartial(s) ? "≥ " : ""
  const labelled = (s) => s.folder ? chats.get(s.name) : s
  return table("Streams", rows, {
    Name: (s) => s.folder ? h("a", { href: `#/streams/${s.name}` }, icon("folder"), short(s))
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
      button("Delete", () => (s.folder ? deleteFolder : deleteStream)(s.name), "danger", displayName(s.name)))),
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

// Without the condition, PUT also succeeds if the stream exists.
export const createAndOpen = (name, headers) =>
  write("PUT", name, { ...headers, "If-None-Match": "*" }).then(() => go(`#/stream/${escapeName(name)}`))

export function deleteStream(name) {
  confirmByName("Delete", displayName(name), "The stream and its data are deleted. Forks keep their data.", async () => {
    await write("DELETE", name)
    toast(`Deleted ${displayName(name)}.`)
    go(`#/streams/${folderOf(name)}`)
  })
}
