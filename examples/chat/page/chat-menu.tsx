import type { ListedChat } from "@mainstem/sdk/react"
import { type SubmitEvent, useEffect, useRef } from "react"
import { useAction } from "./hooks.ts"
import { Icon } from "./icon.tsx"

export function RenameChat({ chat, rename }: { chat: ListedChat; rename: (id: string, title: string) => Promise<void> }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  function submit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault()
    const title = new FormData(event.currentTarget).get("title") as string
    run(() => rename(chat.id, title).then(() => dialog.current?.close()))
  }
  return (
    <>
      <button className="rename" aria-label="Rename this chat" onClick={() => dialog.current?.showModal()}>
        <Icon name="rename" />
      </button>
      <dialog ref={dialog} aria-labelledby="rename-title">
        <form onSubmit={submit}>
          <h2 id="rename-title">Rename this chat</h2>
          <p><input key={chat.title} name="title" aria-label="Title" defaultValue={chat.title} maxLength={80} required /></p>
          {error && <p role="alert">{error}</p>}
          <button type="button" onClick={() => dialog.current?.close()}>Cancel</button>
          <button disabled={pending}>Rename</button>
        </form>
      </dialog>
    </>
  )
}

export function DeleteChat({ id, remove }: { id: string; remove: (id: string) => Promise<void> }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  return (
    <>
      <button className="delete" aria-label="Delete this chat" onClick={() => dialog.current?.showModal()}>
        <Icon name="delete" />
      </button>
      <dialog ref={dialog} aria-labelledby="delete-chat-title">
        <h2 id="delete-chat-title">Delete this chat?</h2>
        <p className="muted">You cannot undo it.</p>
        {error && <p role="alert">{error}</p>}
        <button onClick={() => dialog.current?.close()}>Cancel</button>
        <button className="danger" disabled={pending} onClick={() => run(() => remove(id).then(() => (location.hash = "")))}>
          Delete
        </button>
      </dialog>
    </>
  )
}

/** Asks before it removes a message. The arrows below a message are the only way to its other versions. */
export function RemoveMessage({ versions, remove, onClose }: { versions: number; remove: () => Promise<void>; onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  useEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} aria-labelledby="remove-title" onClose={onClose}>
      <h2 id="remove-title">{versions > 1 ? `Remove all ${versions} versions of this message?` : "Remove this message?"}</h2>
      <p className="muted">
        {versions > 1 && "You also lose the conversations that follow the other versions. "}You cannot undo it.
      </p>
      {error && <p role="alert">{error}</p>}
      <button onClick={() => dialog.current?.close()}>Cancel</button>
      <button className="danger" disabled={pending} onClick={() => run(() => remove().then(() => dialog.current?.close()))}>
        {versions > 1 ? "Remove all versions" : "Remove the message"}
      </button>
    </dialog>
  )
}
