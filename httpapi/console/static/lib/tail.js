// The live tail. It keeps a limited number of messages, and draws the newest ones a few times per second.
// When the user scrolls, it pauses and draws a window of the kept messages, which moves by pages.
import { getStreams, request, streamPath } from "./api.js"
import { badge, button, choice, dialog, empty, field, fill, h, refill, sleep, toast } from "./dom.js"
import { bytes, count } from "./format.js"
import { generatedText, isJSON, isText, limitMarks, row } from "./messages.js"
import { isBefore, Reader, START_OFFSET } from "./reader.js"

const KEPT_MAX = 5000, KEPT_CHARACTERS_MAX = 4 << 20, PAGE_ROWS = 100, PAGE_CHARACTERS = 20_000, PAGE_TOKENS = 1000
const WINDOW_PAGES = 3, BURST_PAGES = 0.25
const ANNOUNCE_INTERVAL = 5000 // a screen reader cannot speak each message

// searchable ignores spaces after colons and commas, because the JSON view adds them.
const searchable = (text) => text.toLowerCase().replace(/([:,]) +/g, "$1")

export class Tail {
  list = h("div")
  olderButton = button("Older messages", () => this.showOlder())
  newerButton = button("Newer messages", () => this.showNewer())
  startNote = h("small")
  output = h("div.tail", { tabindex: 0, role: "log", "aria-live": "off", "aria-label": "Messages",
    onscroll: () => this.scrolled(this.output.scrollTop - this.top), onwheel: (e) => this.scrolled(e.deltaY),
    onscrollend: () => this.rememberPlace() },
  this.startNote, this.olderButton, this.list, this.newerButton)
  status = h("span", { role: "status" })
  footer = h("div.bar.row")
  rows = new Map() // the elements of the visible messages
  announcement = h("span.spoken", { role: "status" })
  remaining = Infinity // messages to accept: Infinity while live, 0 after Pause, or the rest of a page
  hasHeldMessages = false // the reader has messages that wait for continueReading
  kept = []
  keptCharacters = 0
  first // of the window; without it, the window is the last page
  last // of the window; without it, the window ends with the kept messages
  top = 0 // the last known scroll position
  received = 0 // messages of a JSON stream, or else bytes
  undrawn = 0
  isBurst = false // more than a page has arrived between the last two timed drawings
  isAtStart = false // the stream has no message before the kept ones
  nextOffset // the offset after the kept messages; unknown in the middle of a response
  marked // the number of a message to point out
  pauseButton = button("Pause", () => this.paused ? this.resume() : this.accept(0))
  latestButton = button("Latest", () => this.openLatest())

  // Without a position in the address or in start, the tail follows the end.
  constructor(stream, place, start) {
    Object.assign(this, { stream, place, signal: place.signal, json: isJSON(stream.content_type) })
    const names = [this.json ? "JSON" : "Messages", "Text", "Hex"]
    const [views, selected] = place.choice("Format", names, (view) => {
      this.view = view
      this.rows.clear()
      this.redraw()
    }, isText(stream.content_type) ? names[0] : "Hex")
    this.view = selected
    this.filter = place.search("filter", "Filter", () => this.redraw())
    this.element = h("section.card", { "aria-label": "Live tail" },
      h("div.bar.row", this.status, views, this.filter, this.latestButton, this.pauseButton,
        button("Jump", () => this.askPosition())), this.output, this.announcement, this.footer)
    const position = place.query.get("at") ?? start
    if (position) this.seek(position)
    else this.open(stream.recent_offset, Infinity)
  }

  get paused() { return this.remaining !== Infinity }
  get amount() { return this.json ? count(this.received, "message") : bytes(this.received) }
  get pageMessages() { return this.view === "Text" ? PAGE_TOKENS : PAGE_ROWS }
  get pagesToDraw() { return this.isBurst && !this.paused ? BURST_PAGES : 1 }
  get isAtEnd() { return this.output.scrollHeight - this.output.scrollTop - this.output.clientHeight < 40 }

  // accept sets the number of messages that the tail accepts before it stops reading.
  accept(messages) {
    this.remaining = messages
    this.resumesAtEnd = false
    if (!this.paused) this.place.set({ at: undefined })
    this.continueReading?.()
    fill(this.pauseButton, this.paused ? "Resume" : "Pause")
    this.drawSoon()
  }

  resume() {
    this.accept(Infinity)
    this.redraw()
  }

  async openLatest() {
    this.open((await getStreams({ name: this.stream.name })).recent_offset, Infinity)
  }

  // seek shows the page that begins at an offset or a position.
  seek(position) {
    const [, number] = /^index:(\d+)$/.exec(position) ?? []
    this.open(position, this.pageMessages, number && { number: Number(number), bytesBefore: 0 })
    this.place.set({ at: position })
  }

  // rememberPlace puts the first visible message into the address.
  rememberPlace() {
    const { top } = this.output.getBoundingClientRect()
    const [m] = (this.paused && [...this.rows].find(([, element]) => element.getBoundingClientRect().bottom > top + 1)) || []
    if (m?.append) this.place.set({ at: `index:${m.number}` })
  }

  mark(number) {
    this.marked = number
    this.drawSoon()
  }

  askPosition() {
    const now = new Date(Date.now() - new Date().getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
    const kinds = {
      Time: [{ type: "datetime-local", step: 1, value: now }, "In your time zone. The tail shows the messages from then on."],
      Number: [{ type: "number", min: 0, value: 0 }, "The first message has the number 0."],
      Offset: [{ value: START_OFFSET }, "-1 is the start. A position such as checkpoint:NAME works too."],
    }
    const input = h("div"), show = (kind) =>
      fill(input, field(kind, { name: kind, required: true, autofocus: true, ...kinds[kind][0] }, kinds[kind][1]))
    show("Time")
    dialog("Jump", [choice("Jump to", Object.keys(kinds), show), input], "Jump", async (values) => {
      const offset = values.Offset?.trim() ??
        (values.Time ? `time:${new Date(values.Time).toISOString()}` : `index:${Number(values.Number)}`)
      const { bytes } = await request(`${streamPath(this.stream.name)}?${new URLSearchParams({ offset })}`)
      if (bytes.length > (this.json ? "[]".length : 0)) return this.seek(offset)
      toast("No message follows this position. The tail shows the end.")
      await this.openLatest()
    })
  }

  open(from, messagesMax, firstWanted) {
    Object.assign(this, { kept: [], keptCharacters: 0, received: 0, isAtStart: from === START_OFFSET })
    this.reading?.abort()
    this.accept(messagesMax)
    this.read(from, firstWanted)
    this.redraw()
  }

  // read skips the messages before firstWanted, because a response begins with a whole append.
  async read(from, firstWanted) {
    this.reading?.abort()
    this.reading = new AbortController()
    const signal = AbortSignal.any([this.signal, this.reading.signal])
    Object.assign(this, { nextOffset: undefined, error: "", state: "Connecting", hasHeldMessages: false })
    const report = (state) => {
      if (!signal.aborted) this.state = state
      this.drawSoon()
    }
    const reader = new Reader(this.stream, signal, report)
    try {
      if (this.remaining === 0) await this.hold()
      let decoded = 0
      for await (const chunk of reader.follow(from)) {
        for await (const batch of reader.decode(chunk)) {
          for (const message of batch) {
            if (++decoded % KEPT_MAX === 0) await sleep(0) // One append can have millions of messages.
            while (this.remaining === 0 && !signal.aborted) await this.hold()
            if (signal.aborted) return
            if (!firstWanted || !isBefore(message, firstWanted)) this.keep(message)
          }
        }
        this.nextOffset = chunk.headers.get("Stream-Next-Offset")
      }
    } catch (error) {
      if (signal.aborted) return
      this.error = error.message
      report("Stopped")
    }
  }

  hold() {
    this.hasHeldMessages = true
    this.drawSoon()
    return new Promise((resolve) => (this.continueReading = resolve))
  }

  // dropExcess removes messages from one end of the kept ones. It returns the last one that it has removed.
  dropExcess(fromStart) {
    const { kept } = this
    let dropped
    while (kept.length > KEPT_MAX || this.keptCharacters - kept.at(fromStart ? 0 : -1).text.length >= KEPT_CHARACTERS_MAX) {
      dropped = fromStart ? kept.shift() : kept.pop()
      this.keptCharacters -= dropped.text.length
    }
    return dropped
  }

  keep(message) {
    this.hasHeldMessages = false
    this.nextOffset = undefined
    if (this.paused && !this.kept.length) this.first = message
    this.remaining--
    this.undrawn++
    this.received += message.bytes?.length ?? 1
    this.keptCharacters += message.text.length
    this.kept.push(message)
    if (this.dropExcess(true)) this.isAtStart = false
    this.drawSoon()
    this.announceTimer ??= setTimeout(() => {
      this.announceTimer = null
      fill(this.announcement, `The tail has read ${this.amount}.`)
    }, ANNOUNCE_INTERVAL)
  }

  scrolled(distance) {
    this.top = this.output.scrollTop
    if (distance < 0 && !this.isAtEnd) this.pauseForScrolling()
    if (distance < 0 && this.top < 200 && !this.olderButton.hidden) this.olderButton.click()
    if (distance > 0 && this.isAtEnd) {
      if (this.resumesAtEnd && !this.last) this.resume()
      else if (!this.newerButton.hidden) this.showNewer()
    }
  }

  pauseForScrolling() {
    if (this.paused) return
    this.accept(0)
    Object.assign(this, { resumesAtEnd: true, first: this.drawn[0], last: this.undrawn ? this.drawn.at(-1) : undefined })
  }

  async showOlder() {
    this.pauseForScrolling()
    if (this.window().from === 0) await this.loadOlder()
    const { all, from, to } = this.window(), start = this.walk(all, from, -1), end = this.walk(all, start, WINDOW_PAGES)
    this.moveStart(all[start])
    if (end < to) this.last = all[end - 1]
    this.draw()
  }

  async loadOlder() {
    const oldest = this.kept[0], { all, from } = this.window()
    if (!oldest?.append) return
    this.first = all[from]
    const older = await new Reader(this.stream, AbortSignal.any([this.signal, AbortSignal.timeout(30_000)]), () => {})
      .before(oldest, this.pageMessages).catch((error) => error.reason === "TRIMMED" ? [] : Promise.reject(error))
    if (oldest !== this.kept[0] || !this.paused) return
    this.isAtStart = !older.length
    this.kept.unshift(...older)
    for (const message of older) this.keptCharacters += message.text.length
    const dropped = this.dropExcess(false)
    if (!dropped) return
    this.accept(0)
    this.read(dropped.append?.offset ?? `index:${dropped.number}`, dropped)
  }

  showNewer() {
    const { all, from, to } = this.window(), end = this.walk(all, to, 1)
    this.last = end < all.length ? all[end - 1] : undefined
    this.first = all[from]
    this.draw()
    this.moveStart(all[Math.max(from, this.walk(all, end, -WINDOW_PAGES))])
    if (to === all.length) this.accept(this.pageMessages)
  }

  // moveStart changes the start of the window. The visible messages stay where they are.
  moveStart(first) {
    const { output } = this, below = output.scrollHeight - output.scrollTop
    this.first = first
    this.draw()
    this.scrollTo(output.scrollHeight - below)
  }

  scrollTo(top) {
    this.output.scrollTop = top
    this.top = this.output.scrollTop
  }

  // walk returns the index that is some pages after i, or before it.
  walk(messages, i, pages) {
    for (let left = Math.abs(pages) * PAGE_CHARACTERS, m; left > 0 && (m = messages[pages < 0 ? i - 1 : i]);) {
      left -= this.view === "Text" ? Math.max(10, (this.token(m) || m.text).length)
        : Math.max(PAGE_CHARACTERS / PAGE_ROWS, 2 * (m.bytes?.length ?? 0))
      i += Math.sign(pages)
    }
    return i
  }

  // window returns the kept messages that match the filter, and the range of them to draw.
  window(pages = 1) {
    const wanted = this.view !== "Text" && searchable(this.filter.value)
    const all = wanted ? this.kept.filter((m) => searchable(m.text).includes(wanted)) : this.kept
    const to = all.indexOf(this.last) + 1 || all.length
    return { all, to, from: this.first ? Math.max(0, all.indexOf(this.first)) : this.walk(all, to, -pages) }
  }

  // drawSoon draws fewer rows during a burst, and waits longer after slow drawings,
  // so that the page has time for input.
  drawSoon() {
    this.timer ??= setTimeout(() => {
      const start = performance.now()
      this.timer = null
      this.isBurst = !this.paused && this.undrawn > PAGE_ROWS
      this.undrawn = 0
      this.draw(this.pagesToDraw)
      this.delay = Math.min(1000, 10 * (performance.now() - start)) + (this.isBurst ? 200 : 0)
      if (this.isBurst) this.drawSoon()
    }, this.delay)
  }

  // redraw resets the window to one page. While the tail is paused and has no filter, the window keeps its start.
  redraw() {
    const from = this.paused && !this.filter.value ? this.kept.indexOf(this.first) : -1
    const to = from < 0 ? Infinity : this.walk(this.kept, from, 1)
    Object.assign(this, { first: this.kept[from], last: to < this.kept.length ? this.kept[to - 1] : undefined })
    this.draw(this.pagesToDraw, true)
    if (from >= 0) this.scrollTo(0)
  }

  draw(pages, wasAtEnd = this.isAtEnd) {
    const { output, list } = this, { all, from, to } = this.window(pages)
    this.drawn = all.slice(from, to)
    const text = this.view === "Text" && this.text(this.filter.value ? all : this.drawn)
    if (text) refill(list, h("pre", limitMarks(text.slice(-2 * WINDOW_PAGES * PAGE_CHARACTERS))))
    else if (text === false && all.length) this.drawRows(this.drawn)
    else fill(list, this.emptyState())
    const [oldest] = this.kept, isFirst = oldest?.number === 0 && !oldest.bytesBefore
    const isAtStart = this.isAtStart || isFirst
    this.olderButton.hidden = from === 0 && (isAtStart || !oldest?.append)
    this.newerButton.hidden = to === all.length && !this.hasHeldMessages
    refill(this.startNote, oldest && this.olderButton.hidden && (!isAtStart ? "Jump shows older messages."
      : (oldest.append?.index || this.stream.earliest_offset) && !isFirst && "Older messages were removed."))
    this.drawState()
    if (wasAtEnd && !this.paused) this.scrollTo(output.scrollHeight)
  }

  drawState() {
    const hasEnded = (this.state === "Closed" && !this.hasHeldMessages) || this.state === "Stopped"
    const state = this.paused && !hasEnded ? "Paused" : this.state
    this.pauseButton.hidden = hasEnded
    this.latestButton.hidden = !this.paused
    refill(this.status, badge(state, { Live: "ok", Reconnecting: "warning", Stopped: "critical" }[state]))
    const hidden = this.json && this.view === "Text" ? this.drawn.filter((m) => !this.token(m)).length : 0
    const notes = [`${this.amount} received`, this.hasHeldMessages && "more are waiting",
      hidden < this.drawn.length && hidden && `${hidden} without text not shown`,
      Number.isNaN(this.kept.at(-1)?.number) && "the stream has no numbers and times"]
    refill(this.footer, h("small.grow", (this.kept.length && this.error) || notes.filter(Boolean).join(" · ")),
      this.nextOffset && h("small", "Next offset ", h("code", this.nextOffset)))
  }

  token(m) { return this.json ? (m.token ??= generatedText(JSON.parse(m.text))) : m.text }

  // text joins the tokens, and filters the lines. Without any tokens, each JSON message is a line.
  text(messages) {
    const wanted = searchable(this.filter.value)
    const joined = messages.map((m) => this.token(m)).join("") || messages.map((m) => m.text).join("\n")
    return wanted ? joined.split("\n").filter((line) => searchable(line).includes(wanted)).join("\n") : joined
  }

  // drawRows does not touch rows that stay, so they keep their focus and remain open.
  drawRows(messages) {
    this.rows = new Map(messages.map((m) => [m, this.rows.get(m) ?? row(m, this.view)]))
    for (const [m, element] of this.rows) element.ariaCurrent = m.number === this.marked ? "true" : null
    const wanted = new Set(this.rows.values())
    for (const child of [...this.list.children]) if (!wanted.has(child)) child.remove()
    let next = this.list.firstChild
    for (const element of wanted) {
      if (element === next) next = next.nextSibling
      else this.list.insertBefore(element, next)
    }
  }

  emptyState() {
    if (this.error) return empty("The tail has stopped", this.error)
    if (this.kept.length) return empty("No matches", "The filter searches the messages that the tail has loaded.")
    if (this.state === "Closed") return empty("No messages", "The stream is closed.")
    return empty("Waiting for messages", "Each append appears here at once.")
  }
}
