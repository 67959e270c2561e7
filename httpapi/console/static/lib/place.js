// @ts-check
// The address of a page, #/PAGE/ARGUMENT?QUERY. The query has what the user has chosen on the page, so a reload,
// Back and a copied link lead to the same place.
import { choice, search } from "./dom.js"

export class Place {
  /** @param {AbortSignal} signal ends when the user leaves the page */
  constructor(signal) {
    const [path, query] = location.hash.split(/\?(.*)/), [, page, ...rest] = path.split("/")
    this.page = page
    this.argument = rest.join("/")
    this.query = new URLSearchParams(query)
    this.signal = signal
  }

  /** set changes the address, and adds nothing to the history. @param {Record<string, string | string[] | undefined>} values */
  set(values, argument = this.argument) {
    for (const [key, value] of Object.entries(values)) {
      this.query.delete(key)
      for (const one of [value || []].flat()) this.query.append(key, one)
    }
    this.argument = argument
    const hash = `#/${this.page}${argument && `/${argument}`}${this.query.size ? `?${this.query}` : ""}`
    if (!this.signal.aborted && hash !== location.hash) history.replaceState(history.state, "", hash)
  }

  /** search returns a field whose text is in the query. @param {string} key @param {string} label @param {() => void} changed */
  search(key, label, changed) {
    return search(label, (/** @type {{target: HTMLInputElement}} */ { target }) => {
      this.set({ [key]: target.value })
      changed()
    }, this.query.get(key) ?? undefined)
  }

  /**
   * choice returns a group of buttons whose selection is in the query, and that selection.
   * @param {string} label @param {string[]} names @param {(name: string) => unknown} select
   */
  choice(label, names, select, byDefault = names[0]) {
    const key = label.toLowerCase(), selected = names.find((name) => name === this.query.get(key)) ?? byDefault
    return [choice(label, names, (/** @type {string} */ name) => {
      this.set({ [key]: name === byDefault ? undefined : name })
      return select(name)
    }, selected), selected]
  }
}
