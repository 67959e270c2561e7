// Requests to the server, and the credentials of this tab.
import { toast } from "./dom.js"
import { headerValue, refusal } from "./errors.js"

// A tab can have a key and an admin token. session merges their responses from /ui/session. callers has the
// owner of each valid credential.
/** @type {any} */
export const session = { callers: [], other_nodes: [] }
export let activeOrigin = location.origin // changes when a node fails
let keysWithoutAdmin = []

const has = (caller, action) => caller.permissions.some((p) => p.actions.includes(action))
export const isAdmin = () => session.callers.some((c) => has(c, "admin"))
export const maySeeStatus = () => !session.auth_required || isAdmin()
// may reports whether an action is permitted on at least one stream.
export const may = (action) =>
  session.serves.streams && (!session.auth_required || session.callers.some((c) => has(c, action)))

export async function loadSession() {
  const tokens = [sessionStorage.getItem("key") ?? ""] // "" asks without credentials
  if (sessionStorage.getItem("admin")) tokens.push(sessionStorage.getItem("admin"))
  const all = await Promise.all(tokens.map((token) => getJSON("/ui/session", { token })))
  Object.assign(session, { other_nodes: [] }, ...all, { callers: all.flatMap((s) => s.caller ?? []) })
  keysWithoutAdmin = tokens.filter((_, i) => all[i].caller && !has(all[i].caller, "admin"))
  if (!session.other_nodes.includes(activeOrigin)) activeOrigin = location.origin
}

const patternsFor = (action) =>
  session.callers.flatMap((c) => c.permissions).flatMap((p) => p.actions.includes(action) ? p.streams : [])

// creatablePrefix returns a folder in which the caller may create streams, or "".
export const creatablePrefix = () => patternsFor("create").find((p) => /^[^*]*\*\*$/.test(p))?.slice(0, -2) ?? ""

// readablePrefix returns the folder that contains all streams that the caller may read.
export function readablePrefix() {
  const starts = patternsFor("read").map((pattern) => pattern.split("*")[0])
  let prefix = starts[0]?.replace(/[^/]*$/, "") ?? ""
  while (starts.some((start) => !start.startsWith(prefix))) prefix = prefix.replace(/[^/]*.$/, "")
  return prefix
}

export function mayDeleteFolder(prefix) {
  const segments = (text) => text.split("/").slice(0, -1), folder = segments(prefix.replaceAll("*", "%2A"))
  return !session.auth_required || patternsFor("delete").some((pattern) => /(^|\/)\*\*$/.test(pattern) &&
    segments(pattern).every((segment, i) => i < folder.length && [folder[i], "*"].includes(segment)))
}

// signIn stores a valid credential. The admin token cannot read streams, so a tab can have a key as well.
export async function signIn(typed) {
  const token = headerValue("key", typed), { caller, error } = await getJSON("/ui/session", { token })
  if (!caller) throw new Error(error)
  sessionStorage.setItem(has(caller, "admin") && !has(caller, "read") ? "admin" : "key", token)
  await loadSession()
}

// originsFor returns the nodes that may get a request, in the order of the attempts.
function originsFor(path, isWrite, token) {
  // Without TLS, any program can take the address of a failed node. It must not get an admin credential.
  const isTooSecret = token && location.protocol !== "https:" && !keysWithoutAdmin.includes(token)
  const isSameOriginOnly = /^\/(ui\/|v1\/cluster\/(?!status$|overview$))/.test(path)
  if (isTooSecret || isSameOriginOnly) return [location.origin]
  if (isWrite) return [activeOrigin]
  const all = [location.origin, ...session.other_nodes], first = all.indexOf(activeOrigin)
  return first < 0 ? all : [...all.slice(first), ...all.slice(0, first)]
}

// download returns a response, and then the parts of its body. It fails if nothing arrives for timeout, so a slow
// link has no limit.
async function* download(url, options, signal, timeout) {
  const silence = new AbortController()
  let timer
  const progress = () => {
    clearTimeout(timer)
    timer = setTimeout(() => silence.abort(), timeout)
  }
  try {
    progress()
    const response = await fetch(url, { ...options, signal: AbortSignal.any([signal ?? [], silence.signal].flat()) })
    const reader = response.body?.getReader()
    yield response
    for (let part; (part = (await reader?.read())?.value); progress()) yield part
  } finally {
    clearTimeout(timer)
  }
}

function join(parts) {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  parts.reduce((at, part) => (bytes.set(part, at), at + part.length), 0)
  return bytes
}

// request returns {headers, status, bytes}, or throws an error with the status and the reason. It repeats a
// failed read on the other nodes. It never repeats a write. With live, the caller reads parts instead of bytes.
/** @type {(path: string, options?: object) => Promise<any>} */
export async function request(path, { admin, token, signal, live, timeout = 15_000, ...options } = {}) {
  if (/\/(\.|%2e){1,2}(\/|$)/i.test(path.split("?")[0])) throw new Error("A name cannot have the segment . or ..")
  token ??= (admin && sessionStorage.getItem("admin")) || sessionStorage.getItem("key")
  const headers = { ...options.headers, ...(token && { Authorization: `Bearer ${token}` }) }
  const isWrite = !["GET", "HEAD"].includes(options.method ?? "GET"), candidates = originsFor(path, isWrite, token)
  let failure = new Error(`The node does not respond.${isWrite ? " The change may have been made." : ""}`)
  failure.isUnreachable = true
  for (const origin of candidates) {
    const parts = download(origin + path, { ...options, headers, cache: "no-store" }, signal, timeout)
    let response, bytes
    try {
      response = (await parts.next()).value
      if (!live || !response.ok) bytes = join(await Array.fromAsync(parts))
    } catch {
      signal?.throwIfAborted()
      continue
    }
    const { status } = response
    if (response.ok) {
      if (origin !== candidates[0]) {
        activeOrigin = origin
        dispatchEvent(new Event("nodechange"))
        toast(`The console now uses ${origin}.`)
      }
      return { status, headers: response.headers, bytes, parts }
    }
    failure = refusal(status, await new Response(bytes).json().catch(() => ({})))
    if (status < 500) break
  }
  throw failure
}

export const getText = async (path, options) => new TextDecoder().decode((await request(path, options)).bytes)
export const getJSON = async (path, options) => JSON.parse(await getText(path, options))
export const getCluster = (name) => getJSON(`/v1/cluster/${name}`, { admin: true })
export const getStatus = (name) => getJSON(`/v1/cluster/${name}`, { admin: session.auth_required })
export const getStatusAndOverview = () => Promise.all([getStatus("status"), getStatus("overview")])
export const getStreams = (query, signal) => getJSON(`/v1/streams?${new URLSearchParams(query)}`, { signal })

// escapeName escapes what a user has typed. It does not change a name from the server.
export const escapeName = (name) => name.replace(/[^\w\-.~:@!$&'()*+,;=/%]|%(?![\da-f]{2})/giu, encodeURIComponent)
export const streamPath = (name) => `${session.base_path}/${escapeName(name)}`
export const write = (method, name, headers, body) => request(streamPath(name), { method, headers, body })

// listStreams continues after empty pages, which occur if the server skips many streams.
export async function listStreams(query, signal) {
  for (;;) {
    const page = await getStreams(query)
    if (!page.next || page.streams.length || page.prefixes || signal.aborted) return page
    query = { ...query, after: page.next }
  }
}
