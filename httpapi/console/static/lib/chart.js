// @ts-check
import { body, h } from "./dom.js"
import { wholeDuration } from "./format.js"

/**
 * chart draws values that are step seconds apart. The top of its axis is round, and at least least.
 * @param {string} title @param {number[]} values @param {number} step @param {Function} format
 */
export function chart(title, values, step, format, least = 2) {
  const peak = Math.max(0, ...values), needed = Math.max(peak, least), unit = 10 ** Math.floor(Math.log10(needed))
  const top = unit * ([1, 2, 4, 6, 8].find((n) => n * unit >= needed) ?? 10)
  const minutes = Math.max(1, Math.ceil((values.length - 1) * step / 60)), steps = minutes * 60 / step
  const left = steps - values.length + 1, span = wholeDuration(steps * step)
  const line = values.map((value, i) => `${left + i},${100 - 100 * value / top}`).join(" ")
  const label = `${title}: the peak of the last ${span} is ${format(peak)}`
  return h("section.card", body(h("div.row", h("h2.grow", title), h("small", `Peak ${format(peak)}`)), h("div.plot",
    h("div.values", [top, top / 2, 0].map((value) => h("small", format(value)))),
    h("svg.chart", { viewBox: `0 0 ${steps} 100`, preserveAspectRatio: "none", role: "img", "aria-label": label },
      h("path", { d: `M0 0H${steps}M0 50H${steps}M0 100H${steps}` }),
      line && [h("path.area", { d: `M${line}V100H${left}z` }), h("path.line", { d: `M${line}` })]),
    h("div.times", h("small", `${span} ago`), h("small", "now")))))
}
