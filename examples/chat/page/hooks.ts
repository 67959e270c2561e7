import { useEffect, useState } from "react"
import type { Session } from "../session.ts"
import { api } from "./api.ts"

const retryMs = 2000

/** Returns the session: `null` without a login, and `undefined` until the server responds. `load` asks again. */
export function useSession() {
  const [session, setSession] = useState<Session | null>()
  const load = () => api<Session>("GET", "session").then(setSession)
  useEffect(() => addEventListener("signedout", () => setSession(null)), [])
  useEffect(() => {
    if (session !== undefined) return
    let timer: ReturnType<typeof setTimeout> | undefined
    const attempt = () => void load().catch((error) => error instanceof TypeError && (timer = setTimeout(attempt, retryMs)))
    attempt()
    return () => clearTimeout(timer)
  }, [session])
  return { session, load }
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
