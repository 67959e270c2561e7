// The checks of JSON whose type is unknown.

export type Fields = Record<string, unknown>

export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value)
}

/** Returns the type of an event. That of a string is empty. */
export function typeOf(event: unknown): string {
  return isFields(event) && typeof event.type === "string" ? event.type : ""
}

export function areTexts(values: unknown): values is string[] {
  return Array.isArray(values) && values.every((value) => typeof value === "string")
}
