// The navigation. All pages are loaded at the start, so that they still work after the node has failed.
import { isAdmin, loadSession, may, maySeeStatus, session } from "./lib/api.js"
import { empty, errorBox, fill, h, icon, sleep } from "./lib/dom.js"
import access, { signInPage } from "./pages/access.js"
import backups from "./pages/backups.js"
import cluster from "./pages/cluster.js"
import health from "./pages/health.js"
import home from "./pages/home.js"
import settings from "./pages/settings.js"
import stream from "./pages/stream.js"
import streams from "./pages/streams.js"
import subscriptions from "./pages/subscriptions.js"

// A page is a function that gets {argument, signal, poll} and returns its elements. port is the API that it needs.
const pages = {
  home: { render: home, allowed: () => !session.auth_required || session.callers.length > 0 },
  streams: { render: streams, port: "streams", allowed: () => may("read") },
  stream: { render: stream, port: "streams", allowed: () => may("read"), parent: "streams" },
  subscriptions: { render: subscriptions, port: "streams", allowed: maySeeStatus },
  cluster: { render: cluster, port: "cluster", allowed: maySeeStatus },
  health: { render: health, port: "cluster", allowed: isAdmin },
  backups: { render: backups, port: "cluster", allowed: maySeeStatus },
  settings: { render: settings, port: "cluster", allowed: isAdmin },
  access: { render: access, allowed: () => true },
}
const main = document.querySelector("main")
const label = (name) => name[0].toUpperCase() + name.slice(1)
const isServed = (page) => !page.port || session.serves[page.port]
let current

function showNavigation(selected) {
  const visible = (page) => !page.parent && isServed(page) && (page.allowed() || !session.auth_required)
  fill(document.querySelector("nav"), Object.keys(pages).filter((name) => visible(pages[name])).map((name) =>
    h("a", { href: `#/${name}`, "aria-current": name === selected && "page" }, icon(name), label(name))))
  const version = session.version?.split("+")[0]
  fill(document.querySelector("#node"), session.node_id && `Node ${session.node_id}\nVersion ${version}`)
}

async function showPage(event) {
  current?.abort()
  const { signal } = (current = new AbortController())
  const [, wanted, ...rest] = location.hash.split("/")
  const name = Object.hasOwn(pages, wanted) ? wanted : "home"
  const page = pages[name], argument = rest.join("/"), alert = errorBox()
  // poll calls update now, and then repeatedly while the page is visible.
  const poll = async (update, interval = 2000) => {
    const run = () => update().then(() => fill(alert), (error) => fill(alert, error.message))
    const repeat = async () => {
      for (await sleep(interval); !signal.aborted; await sleep(interval)) if (!document.hidden) await run()
    }
    await run()
    repeat()
  }
  let content
  try {
    if (!session.serves) await loadSession()
    showNavigation(page.parent ?? name)
    if (!isServed(page)) throw new Error(`It is only on the ${session.serves.cluster ? "client" : "operator"} port.`)
    content = page.allowed() ? await page.render({ argument, signal, poll }) : signInPage()
  } catch (error) {
    content = [h("h1", label(name)), h("div.card", empty("This page is not available", error.message))]
  }
  if (signal.aborted) return
  document.title = `${argument || label(name)} · Mainstem`
  fill(main, h("div.stack", alert, content))
  if (event) main.focus()
  scrollTo(0, 0)
}

document.querySelector("#skip").onclick = () => main.focus()
addEventListener("hashchange", showPage)
showPage()
