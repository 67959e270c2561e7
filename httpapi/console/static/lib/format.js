// These functions return undefined for a missing value.
import { activeOrigin, session, streamPath } from "./api.js"
import { h } from "./dom.js"

export const number = (n) => n?.toLocaleString("en", { maximumFractionDigits: Math.abs(n) < 100 ? 1 : 0 })
export const count = (n, noun, plural = `${noun}s`) => `${number(n)} ${n === 1 ? noun : plural}`

export function bytes(n) {
  if (n == null) return
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10))
  return `${number(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`
}

const TIME_UNITS = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]]

export function duration(seconds) {
  if (seconds == null) return
  const [size, unit] = TIME_UNITS.find(([s]) => seconds >= s) ?? [0.001, "ms"]
  return `${number(seconds / size)} ${unit}`
}

// wholeDuration rounds to whole units. Below ten of them, that would be too coarse, so it adds the next unit: "1 h 57 min".
export function wholeDuration(seconds) {
  if (!(seconds >= 1)) return duration(seconds)
  const [step] = TIME_UNITS.find(([size]) => seconds >= 10 * size) ?? [1]
  let rest = Math.round(seconds / step) * step
  return TIME_UNITS.flatMap(([size, unit]) => {
    const n = Math.floor(rest / size)
    rest %= size
    return n ? `${number(n)} ${unit}` : []
  }).join(" ")
}

export const expiry = (stream) => duration(stream.ttl_seconds) ?? relative(stream.expires_at)

export function relative(time) {
  if (!time) return
  const date = new Date(time), seconds = Math.round((date - Date.now()) / 1000)
  const text = wholeDuration(Math.abs(seconds))
  return h("time", { datetime: date.toISOString(), title: date.toLocaleString() },
    seconds === 0 ? "now" : seconds > 0 ? `in ${text}` : `${text} ago`)
}

// clock omits the date of today.
const timeOfDay = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" }), day = new Intl.DateTimeFormat("sv")
export function clock(time) {
  const date = new Date(time), itsDay = day.format(date)
  return h("time", { datetime: time }, itsDay !== day.format() && `${itsDay} `, timeOfDay.format(date))
}

// quote returns one word for a shell. Names and content types can contain quotes.
export const quote = (text) => /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`

// curl returns a command. It never contains the key.
export const curl = (name, options, query = "") => ["curl", session.auth_required && '-H "Authorization: Bearer $KEY"',
  ...options, quote(activeOrigin + streamPath(name) + query)].filter(Boolean)
