import { useChatList } from "@mainstem/sdk/react"
import { useMemo, useState } from "react"
import { createRoot } from "react-dom/client"
import type { Session } from "../session.ts"
import { api, send } from "./api.ts"
import { DeleteChat, RenameChat } from "./chat-menu.tsx"
import { Chat } from "./chat.tsx"
import { useSelectedId, useSession } from "./hooks.ts"
import { Icon } from "./icon.tsx"
import { Login, UserChanged } from "./login.tsx"
import { Reconnecting } from "./reconnecting.tsx"
import { Sidebar } from "./sidebar.tsx"

function App() {
  const { session, hasChanged, load } = useSession()
  if (hasChanged) return <UserChanged />
  if (session) return <Home session={session} />
  if (session === null) return <Login onSignedIn={load} />
  return <main className="login loading"><Reconnecting /></main>
}

function Home({ session }: { session: Session }) {
  const list = useChatList({ user: session.user, fetch: send })
  const selected = useSelectedId()
  const id = useMemo(() => selected ?? crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36), [selected])
  const chat = list.chats?.find((chat) => chat.id === id)
  const [menuOpen, setMenuOpen] = useState(false)

  return (
    <div className={menuOpen ? "home menu-open" : "home"}>
      <Sidebar session={session} list={list} selected={id} onClose={() => setMenuOpen(false)} />
      <main key={id}>
        <header>
          <button className="menu" aria-label="Chats" aria-expanded={menuOpen} onClick={() => setMenuOpen(!menuOpen)}>
            <Icon name="menu" />
          </button>
          <span className={session.model ? "badge" : "badge scripted"}>{session.model ?? "Scripted model, no AI"}</span>
          {session.canRestart && chat?.state === "running" && (
            <button onClick={() => void api("POST", "restart").catch(() => {})}>Restart the server</button>
          )}
          {chat && <RenameChat chat={chat} rename={list.rename} />}
          {chat && <DeleteChat id={id} remove={list.remove} />}
        </header>
        <Chat id={id} user={session.user} />
      </main>
    </div>
  )
}

createRoot(document.getElementById("app")!).render(<App />)
