// @ts-check
// With HTTP/1.1, all tabs of a browser share six connections to a node, and a live read occupies one of them.
// Only the visible tabs that were used last may therefore read live. Other visible tabs poll.
const LIVE_TABS_MAX = 3

const tabs = new BroadcastChannel("live"), id = Math.random(), usedLater = new Set()
let permission = new AbortController()

/** liveSignal ends when this tab must give up its live read. It has ended already if the tab may not begin one. */
export const liveSignal = () => permission.signal

function claim() {
  if (document.hidden) return permission.abort()
  if (permission.signal.aborted) permission = new AbortController()
  usedLater.clear()
  tabs.postMessage(id)
}

tabs.addEventListener("message", ({ data }) => usedLater.add(data).size >= LIVE_TABS_MAX && permission.abort())
document.addEventListener("visibilitychange", claim)
addEventListener("focus", claim)
claim()
