// The value of a JSON text that is still arriving, such as the input of a tool. Each character is read once.

type Container = unknown[] | Record<string, unknown>

const token = /\s*(?:([{}[\],:"])|([^\s{}[\],:"]+))?/y
// It ends before a quote or an incomplete escape.
const characters = /(?:[^"\\]+|\\u[\da-f]{4}|\\[^u]){0,1000}/iy

export class PartialJson {
  // The arrays and objects that have not ended, each with the key that waits for its value.
  readonly #open: { container: Container; key?: string | undefined }[] = []
  // The string that has not ended.
  #string: string | undefined
  // The beginning of a number, a literal or an escape.
  #rest = ""
  #whole: unknown
  #hasEnded = false

  /** What has arrived so far. It is `undefined` for an invalid text. Later calls of `add` do not change it. */
  get value(): unknown {
    if (this.#hasEnded) return this.#whole
    return this.#open.reduceRight(
      (inner: unknown, { container, key }) => {
        if (Array.isArray(container)) return inner === undefined ? [...container] : [...container, inner]
        return inner === undefined || key === undefined ? { ...container } : { ...container, [key]: inner }
      },
      this.#string ?? scalarOf(this.#rest),
    )
  }

  add(more: string): void {
    const text = this.#rest + more
    let position = 0
    try {
      for (let before = -1; position > before && !this.#hasEnded;) {
        before = position
        position = this.#string === undefined ? this.#readToken(text, position) : this.#readString(text, position)
      }
    } catch {
      this.#hasEnded = true
    }
    this.#rest = this.#hasEnded ? "" : text.slice(position).trimStart()
  }

  #readToken(text: string, position: number): number {
    token.lastIndex = position
    const [{ length }, sign, scalar] = token.exec(text)!
    if (scalar && position + length === text.length) return position
    if (scalar) this.#put(JSON.parse(scalar))
    if (sign === '"') this.#string = ""
    if (sign === "{" || sign === "[") this.#open.push({ container: sign === "{" ? {} : [] })
    if (sign === "}" || sign === "]") this.#put(this.#open.pop()?.container)
    return position + length
  }

  #readString(text: string, position: number): number {
    characters.lastIndex = position
    const [piece] = characters.exec(text)!
    const string = this.#string! + (JSON.parse(`"${piece}"`) as string)
    const end = position + piece.length
    const hasEnded = text[end] === '"'
    this.#string = hasEnded ? undefined : string
    if (hasEnded) this.#put(string)
    return end + Number(hasEnded)
  }

  #put(value: unknown): void {
    const parent = this.#open.at(-1)
    if (!parent) {
      this.#whole = value
      this.#hasEnded = true
    } else if (Array.isArray(parent.container)) parent.container.push(value)
    else if (parent.key !== undefined) {
      parent.container[parent.key] = value
      parent.key = undefined
    } else if (typeof value === "string" && value !== "__proto__") parent.key = value
    else throw new SyntaxError("The key is invalid.")
  }
}

function scalarOf(beginning: string): unknown {
  if (!beginning) return undefined
  const number = parseFloat(beginning)
  return Number.isNaN(number) ? [true, false, null].find((literal) => `${literal}`.startsWith(beginning)) : number
}
