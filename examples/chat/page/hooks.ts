import { useEffect, useState } from "react"
import type { Session } from "../session.ts"
import { api, page } from "./api.ts"

const retryMs = 2000

/**
 * Returns the session: `null` without a login, and `undefined` until the server responds. `load` asks again.
 * `hasChanged` means that another user has signed in in another tab.
 */
export function useSession() {
  const [session, setSession] = useState<Session | null>()
  const [hasChanged, setHasChanged] = useState(false)
  async function load() {
    const session = await api<Session>("GET", "session")
    page.user = session.user
    setSession(session)
  }
  useEffect(() => addEventListener("userchanged", () => setHasChanged(true)), [])
  useEffect(() => addEventListener("signedout", () => setSession(null)), [])
  useEffect(() => {
    if (session !== undefined) return
    let timer: ReturnType<typeof setTimeout> | undefined
    const attempt = () => void load().catch((error) => error instanceof TypeError && (timer = setTimeout(attempt, retryMs)))
    attempt()
    return () => clearTimeout(timer)
  }, [session])
  return { session, hasChanged, load }
}

/** Returns the ID in the address. */
export function useSelectedId(): string | undefined {
  const read = () => /^#([\w-]{1,64})$/.exec(location.hash)?.[1]
  const [id, setId] = useState(read)
  useEffect(() => {
    const update = () => setId(read)
    addEventListener("hashchange", update)
    return () => removeEventListener("hashchange", update)
  }, [])
  return id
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
