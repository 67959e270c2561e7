// Refuses a misspelt option. Without a type checker, it would silently have no effect.
import { InvalidRequestError } from "./errors.ts"

/** Has a key for each option, so that the compiler finds a missing one. */
export type OptionNames<T> = Record<keyof T, true>

export function checkOptionNames(call: string, options: object, known: object): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || Object.hasOwn(known, name)) continue
    throw new InvalidRequestError(`${call} has no option ${name}. Correct its name, or remove it.`)
  }
}
