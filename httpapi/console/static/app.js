// The navigation. All pages are loaded at the start, so that they still work after the node has failed.
import { activeOrigin, isAdmin, loadSession, may, maySeeStatus, session } from "./lib/api.js"
import { displayName, empty, errorBox, fill, h, icon, refill, sleep } from "./lib/dom.js"
import { Place } from "./lib/place.js"
import access, { signInPage } from "./pages/access.js"
import backups from "./pages/backups.js"
import cluster from "./pages/cluster.js"
import health from "./pages/health.js"
import home from "./pages/home.js"
import runs from "./pages/runs.js"
import settings from "./pages/settings.js"
import stream from "./pages/stream.js"
import streams from "./pages/streams.js"
import subscription from "./pages/subscription.js"
import subscriptions from "./pages/subscriptions.js"
import topLists from "./pages/top.js"

// A page is a function that gets {place, signal, poll} and returns its elements. api is the API that the page needs.
const pages = {
  home: { render: home, allowed: () => !session.auth_required || session.callers.length > 0 },
  streams: { render: streams, api: "streams", allowed: () => may("read") },
  stream: { render: stream, api: "streams", allowed: () => may("read"), parent: "streams" },
  runs: { render: runs, api: "streams", allowed: () => may("read"), parent: "streams" },
  subscriptions: { render: subscriptions, api: "streams", allowed: maySeeStatus },
  subscription: { render: subscription, api: "streams", allowed: maySeeStatus, parent: "subscriptions" },
  cluster: { render: cluster, api: "cluster", allowed: maySeeStatus },
  health: { render: health, api: "cluster", allowed: isAdmin },
  top: { render: topLists, api: "cluster", allowed: isAdmin },
  backups: { render: backups, api: "cluster", allowed: maySeeStatus },
  settings: { render: settings, api: "cluster", allowed: isAdmin },
  access: { render: access, allowed: () => true },
}
const main = document.querySelector("main")
const label = (name) => name[0].toUpperCase() + name.slice(1)
const isServed = (page) => !page.api || session.serves[page.api]
let pageController

const explain = (error) => [error.message, error.isUnreachable && session.other_nodes.length > 0 &&
  [" Open the console of another node:",
    session.other_nodes.map((origin) => [" ", h("a", { href: `${origin}/ui/${location.hash}` }, origin)])]]

function showNavigation(selected) {
  const visible = (page) => !page.parent && isServed(page) && page.allowed()
  fill(document.querySelector("nav"), Object.keys(pages).filter((name) => visible(pages[name])).map((name) =>
    h("a", { href: `#/${name}`, "aria-current": name === selected && "page" }, icon(name), label(name))))
  showNode()
}

function showNode() {
  fill(document.querySelector("#node"), activeOrigin !== location.origin ? `Switched to\n${activeOrigin}`
    : session.node_id && `Node ${session.node_id}\nVersion ${session.version?.split("+")[0]}`)
}

async function showPage(event) {
  pageController?.abort()
  const { signal } = (pageController = new AbortController())
  const place = new Place(signal), name = Object.hasOwn(pages, place.page) ? place.page : "home"
  const page = pages[name], alert = errorBox(), top = history.state?.top ?? 0
  for (const dialog of document.querySelectorAll("dialog")) dialog.close() // It is about the previous page.
  // poll waits for the first update, and repeats it while the page is visible. It shows errors and never throws.
  const poll = async (update, interval = 2000, box = alert) => {
    const run = () => update().then(() => fill(box), (error) => refill(box, explain(error)))
    const repeat = async () => {
      for (;;) {
        await sleep(interval)
        if (signal.aborted) return
        if (!document.hidden) await run()
      }
    }
    await run()
    repeat()
  }
  let content
  try {
    if (!session.serves) await loadSession()
    showNavigation(page.parent ?? name)
    if (!isServed(page)) throw new Error(`It is only on the ${session.serves.cluster ? "client" : "operator"} port.`)
    content = page.allowed() ? await page.render({ place, signal, poll }) : signInPage()
  } catch (error) {
    content = [h("h1", label(name)), h("div.card", empty("This page is not available", explain(error)))]
  }
  if (signal.aborted) return
  document.title = `${displayName(place.argument) || label(name)} · Mainstem`
  fill(main, h("div.stack", alert, content))
  if (event) main.focus({ preventScroll: true })
  scrollTo(0, top)
  addEventListener("scrollend", () => history.replaceState({ top: scrollY }, ""), { signal })
}

// A double click or a held key has one effect. Its repetition could also reach another control that has appeared meanwhile.
function ignoreRepetition(event) {
  const { detail, repeat, key, ctrlKey, metaKey, target } = event
  const isLineBreak = target.matches("textarea") && !ctrlKey && !metaKey
  if (key ? !repeat || key !== "Enter" || isLineBreak : detail < 2 || !target.closest("button, a")) return
  event.preventDefault()
  event.stopPropagation()
}

document.querySelector("#skip").onclick = () => main.focus()
history.scrollRestoration = "manual" // The browser would scroll before the page has its content.
for (const type of ["click", "keydown"]) addEventListener(type, ignoreRepetition, { capture: true })
addEventListener("hashchange", showPage)
addEventListener("nodechange", showNode)
// The page must not switch to the address of a removed member. After an error, the last list remains.
setInterval(() => session.other_nodes.length && loadSession().catch(() => {}), 30_000)
showPage()
