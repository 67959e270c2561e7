// The live tail. It keeps a limited number of messages, and draws the newest ones a few times per second.
import { request, streamPath } from "./api.js"
import { badge, button, choice, dialog, empty, field, fill, h, refill, search, sleep, toast } from "./dom.js"
import { bytes, count } from "./format.js"
import { decoder, hex, isJSON, token, tree } from "./messages.js"

const KEPT_MAX = 5000, KEPT_CHARACTERS_MAX = 4 << 20, ROWS_MAX = 100, BURST_ROWS_MAX = 25, TEXT_MAX = 20_000

// follow returns the chunks of a stream until it is closed. The offset changes only after a complete response,
// so a failed node causes neither gaps nor duplicates.
async function* follow(name, offset, signal, report) {
  for (let live = {}; ;) {
    let response
    try {
      const query = new URLSearchParams({ offset, ...live })
      response = await request(`${streamPath(name)}?${query}`, { signal, timeout: 35_000 })
    } catch (error) {
      if (error.reason === "TRIMMED" && offset !== "-1") {
        toast("Data was removed. The tail continues at the earliest offset.")
        offset = "-1"
      } else if (signal.aborted || (error.status < 500 && error.status !== 429)) throw error
      report("Reconnecting")
      live = {}
      await sleep(1000)
      continue
    }
    const { headers } = response
    offset = headers.get("Stream-Next-Offset") ?? offset
    report(headers.has("Stream-Up-To-Date") ? "Live" : "Catching up")
    yield { data: response.bytes, offset }
    if (headers.has("Stream-Closed")) return report("Closed")
    const cursor = headers.get("Stream-Cursor")
    live = { live: "long-poll", ...(cursor && { cursor }) }
    await sleep(50)
  }
}

export class Tail {
  output = h("div.tail", { tabindex: 0, role: "log", "aria-live": "off", "aria-label": "Messages" })
  status = h("span", { role: "status" })
  footer = h("div.bar.row")
  rows = new Map() // the elements of the visible messages
  undrawn = 0
  filter = search("Filter", () => this.draw())
  pauseButton = button("Pause", () => this.allow(this.paused ? Infinity : 0))
  nextButton = button("Next page", () => this.nextPage())

  constructor(stream, signal) {
    Object.assign(this, { stream, signal, json: isJSON(stream.content_type) })
    this.view = this.json ? "JSON" : /^text\/|json|xml/.test(stream.content_type) ? "Text" : "Hex"
    const views = choice("Format", ["JSON", "Text", "Hex"].slice(this.json ? 0 : 1), (view) => {
      this.view = view
      this.draw()
    }, this.view)
    this.element = h("section.card", { "aria-label": "Live tail" },
      h("div.bar.row", this.status, views, this.filter, this.nextButton, this.pauseButton,
        button("Jump", () => this.askOffset())), this.output, this.footer)
    this.read(stream.recent_offset, Infinity)
  }

  get paused() { return this.allowed !== Infinity }

  // allow sets the number of messages that the tail accepts before it stops reading.
  allow(messages) {
    this.allowed = messages
    this.wake?.()
    fill(this.pauseButton, this.paused ? "Resume" : "Pause")
    this.nextButton.hidden = !this.paused
    this.drawSoon()
  }

  nextPage() {
    if (this.waiting) this.kept = []
    this.output.scrollTop = 0
    this.allow(ROWS_MAX)
  }

  askOffset() {
    const hint = "-1 is the start, and now is the end. The tail pauses after one page."
    dialog("Jump to an offset", field("Offset", { name: "offset", value: "-1", required: true }, hint), "Jump",
      async ({ offset }) => void this.read(offset.trim(), offset === "now" ? Infinity : ROWS_MAX))
  }

  async read(from, allowed) {
    this.reading?.abort()
    this.reading = new AbortController()
    const signal = AbortSignal.any([this.signal, this.reading.signal]), decode = decoder(this.json)
    Object.assign(this, { kept: [], received: 0, offset: from, error: "", state: "Connecting", waiting: false })
    this.from = from
    this.output.scrollTop = 0
    this.allow(allowed)
    const report = (state) => {
      this.state = state
      this.drawSoon()
    }
    try {
      for await (const { data, offset } of follow(this.stream.name, from, signal, report)) {
        for (const messages = decode(data); messages.length;) {
          this.waiting = this.allowed === 0
          if (this.waiting) await new Promise((resolve) => (this.wake = resolve))
          if (signal.aborted) return
          this.keep(messages.splice(0, this.allowed))
        }
        this.waiting = false
        this.offset = offset
      }
    } catch (error) {
      if (signal.aborted) return
      this.error = error.message
      report("Stopped")
    }
  }

  keep(messages) {
    this.allowed -= messages.length
    this.undrawn += messages.length
    for (const message of messages) this.received += message.bytes?.length ?? 1
    const all = this.kept.concat(messages).slice(-KEPT_MAX)
    let first = all.length
    for (let size = 0; first > 0 && size < KEPT_CHARACTERS_MAX;) size += all[--first].text.length
    this.kept = all.slice(first)
    this.drawSoon()
  }

  // drawSoon draws fewer rows during a burst, and waits longer after slow drawings,
  // so that the page has time for input.
  drawSoon() {
    this.timer ??= setTimeout(() => {
      const start = performance.now()
      this.timer = null
      const isBurst = !this.paused && this.undrawn > ROWS_MAX
      this.undrawn = 0
      this.draw(isBurst ? BURST_ROWS_MAX : ROWS_MAX)
      this.delay = Math.min(1000, 10 * (performance.now() - start)) + (isBurst ? 200 : 0)
      if (isBurst) this.drawSoon()
    }, this.delay)
  }

  draw(rowsMax = ROWS_MAX) {
    const { output } = this, wanted = this.filter.value.toLowerCase()
    const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40
    const matches = (text) => !wanted || text.toLowerCase().includes(wanted)
    const shown = this.view === "Text" ? this.lines().filter(matches)
      : this.kept.filter((m) => matches(m.text)).slice(-rowsMax)
    if (!shown.length) refill(output, this.emptyState())
    else if (this.view === "Text") refill(output, h("pre", shown.join("\n").slice(-TEXT_MAX)))
    else if (this.view === "Hex") refill(output, h("pre.hex", shown.map(hex).join("")))
    else this.drawRows(shown)
    if (atEnd && !this.paused) output.scrollTop = output.scrollHeight
    const state = this.paused && !this.error && this.state !== "Closed" ? "Paused" : this.state
    refill(this.status, badge(state, { Live: "ok", Reconnecting: "warning", Stopped: "critical" }[state]))
    const amount = this.json ? count(this.received, "message") : bytes(this.received)
    const hasOlder = this.from !== "-1" ||
      (this.view === "Text" ? output.textContent.length === TEXT_MAX : this.kept.length > rowsMax)
    const hint = hasOlder ? " · Jump shows older data" : ""
    refill(this.footer, h("small.grow", this.error || `${amount} received${hint}`),
      h("small", "Offset ", h("code", this.offset)))
  }

  // lines joins the tokens. Without any tokens, each JSON message is a line.
  lines() {
    const joined = this.kept.map((m) => this.json ? (m.token ??= token(m.text)) : m.text).join("")
    return joined ? joined.split("\n") : this.kept.map((m) => m.text)
  }

  // drawRows does not touch rows that stay, so they keep their focus and remain open.
  drawRows(messages) {
    const row = (m) => this.rows.get(m) ?? h("div.message", h("small", m.position), tree(m.text))
    this.rows = new Map(messages.map((m) => [m, row(m)]))
    const wanted = new Set(this.rows.values())
    for (const child of [...this.output.children]) if (!wanted.has(child)) child.remove()
    let next = this.output.firstChild
    for (const element of wanted) {
      if (element === next) next = next.nextSibling
      else this.output.insertBefore(element, next)
    }
  }

  emptyState() {
    if (this.error) return empty("The tail has stopped", this.error)
    if (this.kept.length) return empty("No matches", "The filter searches the most recent messages.")
    if (this.state === "Closed") return empty("No messages", "The stream is closed.")
    return empty("Waiting for messages", "Each append appears here at once.")
  }
}
