import { Reader } from "@mainstem/sdk/browser"
import { render } from "preact"
import { useEffect, useMemo, useState } from "preact/hooks"
import { chatOf, chatsOf, type Session } from "../streams.ts"
import { api } from "./api.ts"
import { Chat } from "./chat.tsx"
import { useBrowser, useFolder } from "./hooks.ts"
import { Icon } from "./icon.tsx"
import { Login } from "./login.tsx"
import { Sidebar } from "./sidebar.tsx"

function App() {
  const [session, setSession] = useState<Session | null>()
  const load = () => api<Session>("GET", "session").then(setSession)
  useEffect(() => {
    addEventListener("signedout", () => setSession(null))
    load().catch(() => setSession(null))
  }, [])
  if (session === undefined) return null
  return session ? <Home session={session} /> : <Login onSignedIn={load} />
}

function Home({ session }: { session: Session }) {
  const reader = useMemo(
    // The reader asks for a new token when the old one has expired, also in the middle of an answer.
    () => new Reader({ url: session.streamsUrl, token: () => api<string>("GET", "token"), retrySeconds: Infinity }),
    [session],
  )
  const chats = useFolder(reader, chatsOf(session.user))
  const selected = useBrowser("hashchange", () => /^#([\w-]{1,64})$/.exec(location.hash)?.[1])
  const id = useMemo(() => selected ?? crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36), [selected])
  const tail = chats?.find((chat) => chat.name === chatOf(session.user, id))?.next_offset
  const [menuOpen, setMenuOpen] = useState(false)

  return (
    <div class={menuOpen ? "home menu-open" : "home"}>
      <Sidebar session={session} reader={reader} chats={chats} selected={id} onClose={() => setMenuOpen(false)} />
      <main>
        <header>
          <button class="menu" aria-label="Chats" aria-expanded={menuOpen} onClick={() => setMenuOpen(!menuOpen)}>
            <Icon name="menu" />
          </button>
          <span class={session.model ? "badge" : "badge scripted"}>{session.model ?? "Scripted model, no AI"}</span>
        </header>
        <Chat key={id} session={session} reader={reader} id={id} tail={tail} isNew={!tail && (!selected || !!chats)} />
      </main>
    </div>
  )
}

render(<App />, document.body)
