import { api } from "./api.ts"
import { useAction } from "./hooks.ts"

export function Login({ onSignedIn }: { onSignedIn: () => Promise<void> }) {
  const { run, pending, error } = useAction()
  function submit(event: SubmitEvent) {
    event.preventDefault()
    const fields = Object.fromEntries(new FormData(event.target as HTMLFormElement))
    run(() => api("POST", "session", fields).then(onSignedIn))
  }
  return (
    <main class="login">
      <form onSubmit={submit}>
        <img src="/icon.svg" alt="" width="44" height="44" />
        <h1>Mainstem Chat</h1>
        <p class="muted">A new name creates an account.</p>
        <label>
          Name <input name="name" autocomplete="username" maxLength={60} required autofocus />
        </label>
        <label>
          Password <input name="password" type="password" autocomplete="current-password" minLength={8} required />
        </label>
        {error && <p role="alert">{error}</p>}
        <button class="primary" disabled={pending}>Sign in</button>
      </form>
    </main>
  )
}
