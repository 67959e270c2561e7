// All reads of the page. A tab has one connection for its list of chats, and one more during an answer. This matters
// without HTTP/2, where all tabs share six connections to a host.
import { AuthenticationError, NotFoundError, type Page, Reader, type StreamEntry } from "@mainstem/sdk/browser"
import { useEffect, useMemo, useState } from "preact/hooks"
import { type Entry, join, type Session, type Token } from "../streams.ts"
import { api } from "./api.ts"

const pageEntries = 20
const retryMs = 2000

/** Returns the session: `null` without a login, and `undefined` until the server responds. `load` asks again. */
export function useSession() {
  const [session, setSession] = useState<Session | null>()
  const load = () => api<Session>("GET", "session").then(setSession)
  useEffect(() => addEventListener("signedout", () => setSession(null)), [])
  useTask([session === undefined], async () => {
    if (session !== undefined) return
    await load().catch((error: unknown) => {
      if (!(error instanceof AuthenticationError)) throw error
    })
  })
  return { session, load }
}

/** Returns the reader of a user, and whether its last request has failed. `retry` replaces the reader. */
export function useReader({ user, streamsUrl }: Session) {
  const [attempt, setAttempt] = useState(0)
  const [isOffline, setOffline] = useState(false)
  const reader = useMemo(() => {
    async function send(url: RequestInfo | URL, init?: RequestInit) {
      const response = await fetch(url, init).catch((error: unknown) => {
        if (!init?.signal?.aborted) setOffline(true)
        throw error
      })
      setOffline(response.status >= 500)
      return response
    }
    // The reader asks for a new token when the old one has expired, also in the middle of an answer.
    const token = () =>
      api<string>("GET", "token").then(
        (text) => (setOffline(false), text),
        (error: unknown) => (setOffline(true), Promise.reject(error as Error)),
      )
    return new Reader({ url: streamsUrl, token, fetch: send, retrySeconds: Infinity })
  }, [user, streamsUrl, attempt])
  return { reader, isOffline, retry: () => setAttempt(attempt + 1) }
}

/** Returns the streams of a folder, the newest first, and follows their changes while the tab is visible. */
export function useFolder(reader: Reader, prefix: string): StreamEntry[] | undefined {
  const [streams, setStreams] = useState<StreamEntry[]>()
  const hidden = useBrowser("visibilitychange", () => document.hidden)
  useTask([reader, prefix, hidden], async (signal) => {
    if (hidden) return
    const time = (entry: StreamEntry) => Date.parse(entry.last_write_at ?? entry.created_at)
    for await (const folder of reader.follow(prefix, { signal })) {
      setStreams(folder.streams.filter((entry) => entry.size_bytes > 0).sort((a, b) => time(b) - time(a)))
    }
  })
  return streams
}

/** Returns the first question of a chat. */
export function useTitle(reader: Reader, name: string): string | undefined {
  const [title, setTitle] = useState<string>()
  useTask([reader, name], async (signal) => {
    const { messages } = await reader.page<Entry>(name, { before: "index:1", limit: 1, signal })
    setTitle(messages[0]?.text.slice(0, 100))
  })
  return title
}

/**
 * Returns the last page of a chat, and what was appended since. `tail` is the end of the chat in the folder. While
 * `wantsOlder` is true, the hook adds older pages.
 */
export function useHistory(reader: Reader, name: string, tail: string | undefined, wantsOlder: boolean) {
  const [history, setHistory] = useState<Omit<Page<Entry>, "index">>()
  const { offset, before } = history ?? {}
  useTask([tail, offset], async (signal) => {
    if (!tail) return setHistory(undefined)
    if (!offset) return setHistory(await reader.page<Entry>(name, { limit: pageEntries, signal }))
    if (offset >= tail) return
    for await (const batch of reader.read<Entry>(name, { from: { offset }, live: false, signal })) {
      return setHistory((h) =>
        h?.offset === offset ? { ...h, messages: [...h.messages, ...batch.messages], offset: batch.offset } : h,
      )
    }
  })
  useTask([before, wantsOlder], async (signal) => {
    if (!before || !wantsOlder) return
    const page = await reader.page<Entry>(name, { before, limit: pageEntries, signal })
    setHistory((h) =>
      h?.before === before ? { ...h, messages: [...page.messages, ...h.messages], before: page.before } : h,
    )
  })
  return { entries: history?.messages ?? [], hasOlder: !!before }
}

/** Follows an answer from its start, so a reload or a second tab needs no other code. */
export function useAnswer(reader: Reader, name: string | undefined): Token & { closed: boolean } {
  const empty = { name, text: "", closed: false }
  const [answer, setAnswer] = useState<typeof empty & Token>(empty)
  useTask([reader, name], async (signal) => {
    if (!name) return
    let sum: Token = { text: "" }
    try {
      for await (const { messages, closed } of reader.read<Token>(name, { signal })) {
        sum = join([sum, ...messages])
        setAnswer({ ...sum, name, closed })
      }
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error
      // Its server died before the history got a copy, and the stream has expired.
      setAnswer({ ...sum, name, end: "failed", closed: true })
    }
  })
  return answer.name === name ? answer : empty
}

/** Returns a value of the browser, and reads it again after an event. */
export function useBrowser<T>(event: string, read: () => T): T {
  const [value, setValue] = useState(read)
  useEffect(() => {
    const update = () => setValue(read)
    update()
    addEventListener(event, update)
    return () => removeEventListener(event, update)
  }, [event])
  return value
}

/** Runs a task until an input changes. The reader survives failures of nodes; this repeats after those of the server. */
function useTask(inputs: unknown[], task: (signal: AbortSignal) => Promise<void>): void {
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    function run() {
      if (signal.aborted) return
      task(signal).catch((error: unknown) => {
        if (!signal.aborted) console.warn(error)
        setTimeout(run, retryMs)
      })
    }
    run()
    return () => controller.abort()
  }, inputs)
}

/** Runs the request of a button or form, and returns its state. */
export function useAction() {
  const [state, setState] = useState({ pending: false, error: "" })
  function run(action: () => Promise<unknown>) {
    setState({ pending: true, error: "" })
    action().then(
      () => setState({ pending: false, error: "" }),
      (error: Error) => setState({ pending: false, error: error.message }),
    )
  }
  return { ...state, run }
}
