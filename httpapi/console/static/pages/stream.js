import { getStreams, listStreams, may, request, session, streamPath, write } from "../lib/api.js"
import { findStream } from "../lib/chat.js"
import { ConversationCard, userText } from "../lib/conversation.js"
import {
  body, button, card, confirmByName, dialog, displayName, empty, errorBox, facts, field, fill, form, go, h, heading, refill,
  snippet, streamLink, table, toast,
} from "../lib/dom.js"
import { headerValue } from "../lib/errors.js"
import { failureBanner, findFailure } from "../lib/failure.js"
import { bytes, curl, duration, expiry, quote, relative } from "../lib/format.js"
import { isJSON } from "../lib/messages.js"
import { subscriptionLink, subscriptionState } from "../lib/subscription.js"
import { Tail } from "../lib/tail.js"
import { breadcrumbs, createAndOpen, createStream, deleteStream, folderOf, stateBadge } from "./streams.js"

const DOWNLOAD_BYTES_MAX = 256 << 20

export default async function stream({ place, signal, poll }) {
  let s = await findStream(place.argument, signal)
  if (!s) return missing(place.argument, signal, poll)
  const mayHere = (action) => s.actions.includes(action)
  const subtitle = h("span"), details = h("div")
  const tabs = {
    Settings: () => settings(s),
    Labels: s.labels && (() => labels(s)),
    Forks: () => forkList(s.name, signal),
    Producers: s.producers && (() => producers(s)),
    Subscriptions: s.subscriptions && (() => subscriptions(s)),
  }
  const show = (tab) => fill(details, tabs[(selected = tab)]())
  let [tabSwitch, selected] = place.choice("Details", Object.keys(tabs).filter((tab) => tabs[tab]), show)
  show(selected)
  const closeButton = button("Close", () => close(s), "danger"), appendCard = appendForm(s, signal)
  await poll(async () => {
    const current = await findStream(s.name, signal)
    if (current?.created_at !== s.created_at) {
      if (current) toast("The stream was deleted and created again.")
      place.set({ at: undefined })
      return go()
    }
    s = current
    fill(subtitle, s.labels?.title && [h("strong", userText(s.labels.title)), " · "], `${s.content_type} · ${bytes(s.size_bytes)}`,
      s.last_write_at && [" · last write ", relative(s.last_write_at)])
    if (s.closed) for (const element of [closeButton, appendCard]) element.remove()
    if (selected !== "Forks") refill(details, tabs[selected]())
  })
  const id = place.query.get("subscription"), banner = h("div.stack"), failureAlert = errorBox()
  let failure, tail
  if (id) {
    await poll(async () => {
      const found = await findFailure(id, s.name)
      failure = found.failure
      refill(banner, failureBanner(found.subscription, failure, (position) => tail.seek(position)))
      tail?.mark(failure?.index)
    }, 5000, failureAlert)
  }
  tail = new Tail(s, place, failure?.position)
  tail.mark(failure?.index)
  const conversation = new ConversationCard(signal), conversationAlert = errorBox()
  // The page does not wait for it, because a long chat takes many requests.
  if (isJSON(s.content_type) && !s.compact) poll(() => conversation.update(s), 500, conversationAlert)
  return [
    heading(breadcrumbs(s.name), subtitle,
      button("Download", () => download(s, signal)),
      may("create") && button("Fork", () => fork(s)),
      mayHere("delete") && !s.compact && button("Trim", () => trim(s), "danger"),
      mayHere("close") && !s.closed && closeButton,
      mayHere("delete") && button("Delete", () => deleteStream(s.name, () => go(`#/streams/${folderOf(s.name)}`)), "danger")),
    failureAlert, banner, conversationAlert, conversation.element,
    mayHere("append") && !s.closed ? h("div.split", tail.element, appendCard) : tail.element,
    h("div.card", h("div.bar", tabSwitch), details),
  ]
}

function missing(name, signal, poll) {
  poll(async () => await findStream(name, signal) && go())
  return [heading(breadcrumbs(name)), h("section.card.empty", h("h2", "This stream does not exist"),
    h("p", "It was deleted, has expired or was never created.", session.auth_required && " Or your key may not read it.",
      " It appears here as soon as it exists."),
    h("div.row", button("Search for this prefix", () => go(`#/streams/${name}`)),
      may("create") && button("Create stream", () => createStream(name), "primary")))]
}

function appendForm({ name, content_type: type }, signal) {
  const command = h("div"), result = h("small", { role: "status" }, "or Ctrl+Enter")
  const oninput = () => fill(command, snippet(
    curl(name, [`-H ${quote(`Content-Type: ${type}`)}`, `--data-raw ${quote(input.value)}`]).join(" \\\n  ")))
  const onkeydown = (e) => e.key === "Enter" && (e.ctrlKey || e.metaKey) && input.form.requestSubmit()
  const input = h("textarea", { rows: 6, required: true, spellcheck: "false", oninput, onkeydown },
    isJSON(type) ? '{"text": "Hello"}' : "Hello\n")
  oninput()
  addEventListener("nodechange", oninput, { signal })
  return card("Append", body(form(h("label", "Message", input), [h("button.primary", "Append"), result], async () => {
    const start = performance.now()
    fill(result)
    await write("POST", name, { "Content-Type": type }, input.value)
    fill(result, `Stored in ${duration((performance.now() - start) / 1000)}`)
  })), body(h("small", "The same request with curl"), command))
}

const settings = (s) => facts({
  State: stateBadge(s),
  "Closed by": { failure: "A failure that was reported", expiry: "The end of its writer's lease" }[s.close_cause]
    ?? { request: "A request", lease_expired: "A failure of its writer, or the end of its lease" }[s.close_reason],
  Created: relative(s.created_at),
  Tail: h("code", s.next_offset),
  "Earliest offset": s.earliest_offset && h("code", s.earliest_offset),
  "Forked from": s.forked_from && streamLink(s.forked_from),
  TTL: expiry(s) ?? "None",
  "TTL after close": duration(s.ttl_after_close_seconds),
  "Writer lease": duration(s.lease_seconds) ?? "None",
  Retention: [bytes(s.retention_bytes), duration(s.retention_age_seconds)].filter(Boolean).join(", ") || "Unlimited",
  Compaction: s.compact,
})

const labels = (s) => [Object.keys(s.labels).length
  ? table("Labels", Object.entries(s.labels), { Key: ([key]) => h("code", key), Value: ([, value]) => h("p", userText(value)) })
  : empty("No labels", "Labels such as a title appear in the lists."),
s.actions.includes("append") && h("div.bar", button("Set label", () => dialog("Set a label", [
  field("Key", { name: "key", required: true, placeholder: "title" }),
  field("Value", { name: "value" }, "An empty value removes the label."),
], "Save", ({ key, value }) => write("PATCH", s.name, { "Stream-Labels": `${new URLSearchParams([[key, value]])}` }))))]

const truncated = (more) => more && h("p.bar.muted", "The list shows only the first entries.")

const producers = (s) => s.producers.length
  ? [table("Producers", s.producers,
    { Producer: (p) => h("p", p.id), Epoch: (p) => p.epoch, "Last sequence number": (p) => p.last_seq }),
  truncated(s.more_producers)]
  : empty("No producers", "Writers that send Producer-Id appear here.")

const subscriptions = (s) => s.subscriptions.length
  ? [table("Subscriptions", s.subscriptions, { Subscription: (l) => h("p", subscriptionLink(l)),
    State: (l) => [subscriptionState(l), (l.attempts > 0 || l.state === "deferred") && streamLink(s.name, "Show the message", { subscription: l.id })],
    Lag: (l) => bytes(l.lag_bytes), Acknowledged: (l) => h("code", l.acked_offset) }), truncated(s.more_subscriptions)]
  : empty("No subscriptions", "The consumers and webhooks of this stream appear here.")

// forkList searches only on request, because the server must read the list of all streams.
function forkList(name, signal) {
  const list = h("div", empty("Searching for forks")), found = []
  const load = async (after) => {
    const s = await getStreams({ name })
    const page = s.has_forks ? await listStreams({ forked_from: s.name, after }, signal) : { streams: [] }
    found.push(...page.streams)
    fill(list, found.length ? table("Forks", found, { Fork: (f) => streamLink(f.name), State: stateBadge,
      Size: (f) => bytes(f.size_bytes), Created: (f) => relative(f.created_at) })
      : empty("No forks", "A fork is a new stream that begins with the data of this one."),
    page.next && h("div.bar", button("Search for more", () => load(page.next))))
  }
  load("").catch((error) => fill(list, empty("The search failed", error.message)))
  return list
}

const fork = (s) => dialog(`Fork ${displayName(s.name)}`, [
  field("Name of the fork", { name: "name", value: `${displayName(s.name)}-fork`, required: true }),
  field("Offset", { name: "offset" }, "Optional. The fork has the data before this offset, or else all data."),
], "Fork", async ({ name, offset }) => createAndOpen(name, { "Content-Type": s.content_type,
  "Stream-Forked-From": streamPath(s.name), ...(offset && { "Stream-Fork-Offset": headerValue("offset", offset) }) }))

const close = (s) => confirmByName("Close stream", displayName(s.name),
  "The stream never accepts appends again. Its data remains.",
  () => write("POST", s.name, { "Stream-Closed": "true" }).then(() => go()))

const trim = (s) => confirmByName("Trim", displayName(s.name), "All data before the offset is deleted.",
  async ({ offset }) => write("PATCH", s.name, { "Stream-Earliest-Offset": headerValue("offset", offset) }).then(() => go()),
  field("Offset", { name: "offset", required: true },
    `Select the time of a message to see its offset. The last offset, ${s.next_offset}, deletes all data.`))

// download saves the data as one file. The arrays of a JSON stream become one array.
async function download(s, signal) {
  const json = isJSON(s.content_type), parts = []
  for (let offset = "-1", size = 0; ;) {
    if (Math.max(size, s.size_bytes) > DOWNLOAD_BYTES_MAX) {
      throw new Error(`The stream is larger than ${bytes(DOWNLOAD_BYTES_MAX)}. Use mainstem stream read.`)
    }
    const response = await request(`${streamPath(s.name)}?${new URLSearchParams({ offset })}`, { signal })
    const data = json ? response.bytes.subarray(1, response.bytes.lastIndexOf("]".charCodeAt(0))) : response.bytes
    if (data.length) parts.push(json && size ? "," : "", data)
    size += data.length
    offset = response.headers.get("Stream-Next-Offset")
    if (response.headers.has("Stream-Up-To-Date")) break
  }
  // A blob has the origin of the console. With the type of the stream, it could run scripts.
  const href = URL.createObjectURL(new Blob(json ? ["[", ...parts, "]"] : parts, { type: "application/octet-stream" }))
  const extension = json ? ".json" : s.content_type.startsWith("text/") ? ".txt" : ".bin"
  h("a", { href, download: displayName(s.name) + extension }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
