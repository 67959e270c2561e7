import type { Reader, StreamEntry } from "@mainstem/sdk/browser"
import { useRef } from "preact/hooks"
import type { Session } from "../streams.ts"
import { api } from "./api.ts"
import { useAction, useTitle } from "./hooks.ts"
import { Icon } from "./icon.tsx"

interface Props {
  session: Session
  reader: Reader
  chats: StreamEntry[] | undefined
  selected: string
  onClose: () => void
}

export function Sidebar({ session, reader, chats, selected, onClose }: Props) {
  return (
    <>
      <aside>
        <h1><img src="/icon.svg" alt="" width="26" height="26" /> Mainstem Chat</h1>
        <a class="new" href="#" onClick={onClose}><Icon name="plus" /> New chat</a>
        <nav aria-label="Chats" onClick={onClose}>
          {chats?.map(({ name }) => <ChatLink key={name} reader={reader} name={name} selected={selected} />)}
          {chats?.length === 0 && <p class="muted">No chats yet</p>}
        </nav>
        <Account name={session.name} />
      </aside>
      <div class="backdrop" onClick={onClose} />
    </>
  )
}

function ChatLink({ reader, name, selected }: { reader: Reader; name: string; selected: string }) {
  const id = name.split("/").at(-1)
  return <a href={`#${id}`} aria-current={id === selected && "page"}>{useTitle(reader, name) ?? "…"}</a>
}

function Account({ name }: { name: string }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  const leave = (route: string) => run(() => api("DELETE", route).then(() => location.replace("/")))
  return (
    <footer>
      <strong>{name}</strong>
      <button onClick={() => leave("session")}>Sign out</button>
      <button onClick={() => dialog.current?.showModal()}>Delete my account</button>
      {error && <p role="alert">{error}</p>}
      <dialog ref={dialog} aria-labelledby="delete-title">
        <h2 id="delete-title">Delete your account?</h2>
        <p class="muted">This erases your login and all your chats. You cannot undo it.</p>
        {error && <p role="alert">{error}</p>}
        <button onClick={() => dialog.current?.close()}>Cancel</button>
        <button class="danger" disabled={pending} onClick={() => leave("account")}>Delete everything</button>
      </dialog>
    </footer>
  )
}
