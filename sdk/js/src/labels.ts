// The labels of a stream, and their header.
import { InvalidRequestError } from "./errors.ts"

/** A stream's key-value metadata. In a write, an empty value removes its key, and other keys stay. */
export type Labels = Record<string, string>

/** The option `labels` of a write. */
export interface LabelOptions {
  /**
   * Updates labels atomically with the write. An empty value removes its key, and other labels are unchanged.
   *
   * ```ts
   * await mainstem.append(streamName, "Done", { labels: { state: "idle", draft: "" } })
   * ```
   *
   * @defaultValue no change.
   */
  labels?: Labels | undefined
}

const bytesMax = 1024

/** Returns the header for a change of labels. It throws for labels that the server would refuse in any stream. */
export function labelHeaders(labels: Labels | undefined): Record<string, string> {
  if (labels === undefined) return {}
  if (Object.prototype.toString.call(labels) !== "[object Object]") {
    throw new InvalidRequestError('labels is no plain object. Pass one such as { title: "Trip" }.')
  }
  const entries = Object.entries(labels)
  for (const [key, value] of entries) {
    if (!/^[\w.-]{1,64}$/.test(key)) {
      throw new InvalidRequestError(
        "A label has an invalid key. Use 1 to 64 letters, digits, dots, hyphens or underscores.",
      )
    }
    if (typeof value !== "string") throw new InvalidRequestError(`The label ${key} is no string. Pass "" to remove it.`)
  }
  const kept = entries.filter(([, value]) => value).map((entry) => entry.join("="))
  if (new TextEncoder().encode(kept.join("&")).length > bytesMax) {
    throw new InvalidRequestError(`The labels have more than ${bytesMax} bytes. Shorten a value.`)
  }
  return entries.length ? { "Stream-Labels": new URLSearchParams(entries).toString() } : {}
}
