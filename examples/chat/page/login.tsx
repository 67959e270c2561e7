import type { SubmitEvent } from "react"
import { api } from "./api.ts"
import { useAction } from "./hooks.ts"

export function Login({ onSignedIn }: { onSignedIn: () => Promise<void> }) {
  const { run, pending, error } = useAction()
  function submit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault()
    const fields = Object.fromEntries(new FormData(event.currentTarget))
    run(() => api("POST", "session", fields).then(onSignedIn))
  }
  return (
    <main className="login">
      <form onSubmit={submit}>
        <img src="/icon.svg" alt="" width="44" height="44" />
        <h1>Mainstem Chat</h1>
        <p className="muted">A new name creates an account.</p>
        <label>
          Name <input name="name" autoComplete="username" maxLength={60} required autoFocus />
        </label>
        <label>
          Password <input name="password" type="password" autoComplete="current-password" minLength={8} required />
        </label>
        {error && <p role="alert">{error}</p>}
        <button className="primary" disabled={pending}>Sign in</button>
      </form>
    </main>
  )
}

export function UserChanged() {
  return (
    <main className="login">
      <form action="/">
        <h1>Mainstem Chat</h1>
        <p role="alert">Another user has signed in since this page was opened.</p>
        <button className="primary">Continue as that user</button>
      </form>
    </main>
  )
}
