// The elements that all pages use. Strings always become text nodes, so data cannot become markup.
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))
const nodes = (children) => children.flat(Infinity).filter((child) => child || child === 0)
export const fill = (element, ...children) => element.replaceChildren(...nodes(children))

// h creates an element: h("a.muted", {href, onclick}, "text"). The attributes are optional.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".")
  const element = tag === "svg" || tag === "path"
    ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag)
  element.classList.add(...classes)
  for (const [name, value] of Object.entries(children[0]?.constructor === Object ? children.shift() : {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value)
    else if (value !== false && value !== undefined) element.setAttribute(name, value)
  }
  fill(element, children)
  return element
}

// refill is fill for periodic updates. It replaces only what has changed, which preserves the focus, scroll
// positions and the position of a screen reader. It does not update event handlers. A button in a row must
// therefore name its row in aria-label, or it can act on the row that was there before.
export function refill(element, ...children) {
  const next = nodes(children).map((child) => child instanceof Node ? child : new Text(child))
  const old = [...element.childNodes]
  for (const extra of old.slice(next.length)) extra.remove()
  next.forEach((node, i) => {
    if (!old[i]) element.append(node)
    else if (old[i].isEqualNode(node)) return
    else if (node.tagName === "BUTTON" || !old[i].cloneNode().isEqualNode(node.cloneNode())) old[i].replaceWith(node)
    else refill(old[i], ...node.childNodes)
  })
}

// go shows a page. Without an argument, it shows the current page again.
export function go(hash = location.hash) {
  if (hash === location.hash) dispatchEvent(new Event("hashchange"))
  else location.hash = hash
}

const icons = {
  home: "M2.5 7 8 2l5.5 5v7H10v-4H6v4H2.5z",
  streams: "M2 4h12M2 8h8M2 12h10",
  subscriptions: "M9 1.5 3 9h4.5L7 14.5 13 7H8.5z",
  cluster: "M2 2.5h12V7H2zM2 9h12v4.5H2z",
  health: "M1.5 8h3l2-5 3 10 2-5h3",
  top: "M3 14V2M8 14V7M13 14v-3",
  backups: "M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3",
  settings: "M2 5h12M2 11h12M6 3v4M10 9v4",
  access: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2",
  folder: "M2 3h4l2 2h6v8H2z",
}
export const icon = (name) =>
  h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": true }, h("path", { d: icons[name] }))
export const badge = (text, tone = "plain") => h(`span.badge.${tone}`, text)
export const errorBox = () => h("p.banner.critical", { role: "alert" })
export const heading = (title, subtitle, ...actions) =>
  h("div.row.title", h("div.grow", h("h1", title), h("p.muted", subtitle)), actions)
export const card = (title, ...content) => h("section.card", h("h2.bar", title), content)
export const body = (...content) => h("div.stack.body", content)
export const empty = (title, text) => h("div.empty", h("strong", title), h("p", text))
export const field = (label, attributes, hint) =>
  h("label", label, h("input", { autocomplete: "off", spellcheck: "false", ...attributes }), hint && h("small", hint))
export const search = (label, oninput, value) =>
  h("input.grow", { type: "search", "aria-label": label, placeholder: label, oninput, value })

// displayName decodes a name, unless the result could look like another name. Outside of ASCII, the rules are those of
// the function with the same name in cmd/mainstem/cli. A space stays escaped where a reader would miss it: at the edge
// of a segment, and beside another one. %2F, %25 and %5C stay too.
const readableASCII = /(?<=[^/])(?<!%20)%20(?!%20)(?=[^/])|%(2[23]|3[CEF]|5[BDE]|60|7[B-D])/g
const ambiguous = new RegExp([/[\p{C}\p{Z}\p{DI}\uFFFD\u2800\u2044\u2215\u2571\u29F8]|(^|[^\p{L}\p{M}])\p{M}/u,
  /\p{sc=Latn}[\p{sc=Cyrl}\p{sc=Grek}]|[\p{sc=Cyrl}\p{sc=Grek}]\p{sc=Latn}/u,
  /[\p{sc=Hebr}\p{sc=Arab}]\P{L}*\p{N}/u].map((part) => part.source).join("|"), "u")
export function displayName(name) {
  try {
    const text = name.replace(/(%[89A-F][0-9A-F])+/g, decodeURIComponent).replace(readableASCII, decodeURIComponent)
    return ambiguous.test(text.replaceAll(" ", "_")) || text !== text.normalize("NFKC") ? name : text
  } catch {
    return name // The bytes are not UTF-8.
  }
}

/** @type {(name: string, text?: unknown, query?: Record<string, string>) => Element} */
export const streamLink = (name, text = displayName(name), query) =>
  h("a", { href: `#/stream/${name}${query ? `?${new URLSearchParams(query)}` : ""}` }, text)
export const facts = (values) =>
  h("dl.facts.body", Object.entries(values).map(([name, value]) => value && [h("dt", name), h("dd", value)]))

// table has a column for each entry of columns: its title, and a function that returns the cell of a row.
// false instead of a function hides the column. A missing cell shows a dash. "Actions" is aligned to the right.
export function table(label, rows, columns) {
  const shown = Object.entries(columns).filter(([, cell]) => cell)
  return h("div.scroll", { tabindex: 0, role: "group", "aria-label": label }, h("table",
    h("thead", h("tr", shown.map(([title]) => h(title === "Actions" ? "th.end" : "th", title)))),
    h("tbody", rows.map((row) => h("tr", shown.map(([title, cell]) =>
      h("td", { "data-title": title }, cell(row) ?? h("span.muted.missing", "–"))))))))
}

let toastTimer
export function toast(text) {
  const element = document.querySelector("#toast")
  fill(element, text)
  clearTimeout(toastTimer)
  toastTimer = setTimeout(() => fill(element), 6000)
}

// guarded returns an event handler that runs one action at a time and reports its error.
function guarded(action, report) {
  let busy = false
  return async (event) => {
    event.preventDefault()
    if (busy) return
    busy = true
    try {
      await action(event)
    } catch (error) {
      report(error.message)
    }
    busy = false
  }
}

// button adds target to the name that screen readers use.
export const button = (text, action, style = "plain", target) => h(`button.${style}`,
  { type: "button", onclick: guarded(action, toast), "aria-label": target && `${text} ${target}` }, text)

// form calls submit with the values of the fields.
export function form(fields, buttons, submit) {
  const alert = errorBox()
  const onsubmit = guarded(({ target }) => {
    fill(alert)
    return submit(Object.fromEntries(new FormData(target)))
  }, (message) => fill(alert, message))
  return h("form.stack", { onsubmit }, fields, alert, h("div.row", buttons))
}

// dialog closes after submit, unless that returns true.
export function dialog(title, fields, action, submit, style = "primary") {
  const buttons = [button("Cancel", () => element.close()), h(`button.${style}`, action)]
  const element = h("dialog.card", { "aria-label": title, onclose: () => element.remove() },
    form([h("h2", title), fields], buttons, (values) => submit(values).then((stays) => stays === true || element.close())))
  document.body.append(element)
  element.showModal()
  return element
}

// confirmByName is the dialog for actions that cannot be undone. A character matches its escape.
export function confirmByName(action, name, effect, submit, fields, status) {
  const escaped = (text) => text.toWellFormed().replace(/[^/%]+/gu, encodeURIComponent), hint = h("small", { "aria-live": "polite" })
  const oninput = ({ target: { value } }) => {
    confirm.disabled = ![value, value.trim()].some((typed) => escaped(typed) === escaped(name))
    refill(hint, confirm.disabled && value && `This does not match ${name} yet, so the button stays disabled.`)
  }
  const element = dialog(`${action} ${name}`, [h("p.muted", effect), fields,
    field(`Type ${name} to confirm`, { oninput }), hint, status], action, submit, "danger")
  const confirm = element.querySelector(".danger")
  confirm.disabled = true
  return element
}

// choice is a group of buttons of which one is selected.
export function choice(label, names, select, selected = names[0]) {
  const mark = (name) => buttons.forEach((b) => (b.ariaPressed = b.textContent === name))
  const buttons = names.map((name) => button(name, () => {
    mark(name)
    return select(name)
  }))
  mark(selected)
  return h("div.switch", { role: "group", "aria-label": label }, buttons)
}

// snippet shows a command. Browsers offer the clipboard only with HTTPS and on localhost.
export const snippet = (text) => h("div.snippet", navigator.clipboard &&
  button("Copy", copy), h("pre", text))

const copy = ({ target }) => navigator.clipboard.writeText(target.nextSibling.textContent).then(() => toast("Copied."))
