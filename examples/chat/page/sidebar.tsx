import type { ChatState, useChatList } from "@mainstem/sdk/react"
import { useRef } from "react"
import type { Session } from "../session.ts"
import { api } from "./api.ts"
import { useAction } from "./hooks.ts"
import { Icon } from "./icon.tsx"

interface Props {
  session: Session
  list: ReturnType<typeof useChatList>
  selected: string
  onClose: () => void
}

const states: Partial<Record<ChatState, string>> = { running: "Running", "needs-approval": "Needs approval", failed: "Failed" }
const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

export function Sidebar({ session, list: { chats, hasMore, loadMore }, selected, onClose }: Props) {
  return (
    <>
      <aside>
        <h1><img src="/icon.svg" alt="" width="26" height="26" /> Mainstem Chat</h1>
        <a className="new" href="#" onClick={onClose}><Icon name="plus" /> New chat</a>
        <nav aria-label="Chats">
          {chats?.map(({ id, title, time, state, needsResult, attempt }) => (
            <a key={id} href={`#${id}`} aria-current={id === selected && "page"} onClick={onClose}>
              <span>{title || "Untitled"}</span>
              <small className={state}>
                {needsResult ? "Open it to continue" : states[state] ?? <time dateTime={time}>{times.format(new Date(time))}</time>}
                {attempt && `, attempt ${attempt}`}
              </small>
            </a>
          ))}
          {hasMore && <button className="muted" onClick={loadMore}>More chats</button>}
          {chats?.length === 0 && <p className="muted">No chats yet</p>}
        </nav>
        <Account name={session.name} />
      </aside>
      <div className="backdrop" onClick={onClose} />
    </>
  )
}

function Account({ name }: { name: string }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  const leave = (route: string) =>
    run(async () => {
      await api("DELETE", route)
      sessionStorage.clear() // It has the messages that are not yet stored.
      location.replace("/")
    })
  return (
    <footer>
      <strong>{name}</strong>
      <button onClick={() => leave("session")}>Sign out</button>
      <button onClick={() => dialog.current?.showModal()}>Delete my account</button>
      {error && <p role="alert">{error}</p>}
      <dialog ref={dialog} aria-labelledby="delete-title">
        <h2 id="delete-title">Delete your account?</h2>
        <p className="muted">This erases your login and all your chats. You cannot undo it.</p>
        {error && <p role="alert">{error}</p>}
        <button onClick={() => dialog.current?.close()}>Cancel</button>
        <button className="danger" disabled={pending} onClick={() => leave("account")}>Delete everything</button>
      </dialog>
    </footer>
  )
}
