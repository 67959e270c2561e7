// JSON for the values of a step that plain JSON would change, such as a date.
import { fromBase64, toBase64 } from "../../base64.ts"

const tag = "$mainstem"
const storedLengthMax = 256 * 1024

/** Returns `undefined` for a value that would not come back the same, such as an instance of another class. */
export function pack(value: unknown): string | undefined {
  try {
    return JSON.stringify(value, function (this: Record<string, unknown>, key: string) {
      return packed(this[key])
    })
  } catch {
    return undefined
  }
}

/** Packs a value for a record of the run. It returns `null` if this is impossible, or if the value is too large. */
export function packForRecord(value: unknown): string | null {
  const text = pack(value)
  return text !== undefined && text.length <= storedLengthMax ? text : null
}

export function unpack(text: string | null | undefined): unknown {
  return text ? JSON.parse(text, (_, value: unknown) => unpacked(value)) : undefined
}

/** Reports whether plain JSON would change the value of this text. */
export function needsPacking(text: string): boolean {
  return text.includes(`{"${tag}":`)
}

/** Reports whether this text has content that plain JSON would omit. */
export function hasCollection(text: string): boolean {
  return ["Map", "Set"].some((kind) => text.includes(`{"${tag}":["${kind}"`))
}

function packed(value: unknown): unknown {
  if (typeof value === "bigint") return { [tag]: ["bigint", `${value}`] }
  if (typeof value === "number" && !Number.isFinite(value)) return { [tag]: ["number", `${value}`] }
  if (value === null || (typeof value !== "object" && typeof value !== "function") || Array.isArray(value)) return value
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Date.prototype) return { [tag]: ["Date", (value as Date).getTime()] }
  if (prototype === URL.prototype) return { [tag]: ["URL", (value as URL).href] }
  if (prototype === Map.prototype) return { [tag]: ["Map", [...(value as Map<unknown, unknown>)]] }
  if (prototype === Set.prototype) return { [tag]: ["Set", [...(value as Set<unknown>)]] }
  if (prototype === Uint8Array.prototype) return { [tag]: ["bytes", toBase64(value as Uint8Array)] }
  if ((prototype === Object.prototype || prototype === null) && !(tag in value)) return value
  throw new TypeError("The value has no packed form.")
}

function unpacked(value: unknown): unknown {
  const [kind, content] = (value as { [tag]?: [string, never] } | null)?.[tag] ?? []
  if (kind === "bigint") return BigInt(content!)
  if (kind === "number") return Number(content)
  if (kind === "Date") return new Date(content!)
  if (kind === "URL") return new URL(content!)
  if (kind === "Map") return new Map(content)
  if (kind === "Set") return new Set(content)
  return kind === "bytes" ? fromBase64(content!) : value
}
