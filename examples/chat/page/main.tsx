import { render } from "preact"
import { useMemo, useState } from "preact/hooks"
import { chatOf, chatsOf, type Session } from "../streams.ts"
import { Chat, DeleteChat } from "./chat.tsx"
import { useBrowser, useFolder, useReader, useSession } from "./hooks.ts"
import { Icon } from "./icon.tsx"
import { Login } from "./login.tsx"
import { Reconnecting } from "./reconnecting.tsx"
import { Sidebar } from "./sidebar.tsx"

function App() {
  const { session, load } = useSession()
  if (session) return <Home session={session} />
  if (session === null) return <Login onSignedIn={load} />
  return <main class="login loading"><Reconnecting onRetry={() => void load().catch(console.warn)} /></main>
}

function Home({ session }: { session: Session }) {
  const { reader, isOffline, retry } = useReader(session)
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
          {tail && <DeleteChat key={id} id={id} />}
        </header>
        {isOffline && <Reconnecting onRetry={retry} />}
        <Chat key={id} session={session} reader={reader} id={id} tail={tail} isNew={!tail && (!selected || !!chats)} />
      </main>
    </div>
  )
}

render(<App />, document.body)
