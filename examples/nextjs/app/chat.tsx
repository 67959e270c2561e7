"use client"
import { useChatList, useSharedChat } from "@mainstem/sdk/react"
import { isToolUIPart, type UIMessage } from "ai"

export function Chat({ id, user }: { id: string; user: string }) {
  const chat = useSharedChat({ id, user })
  function show(part: UIMessage["parts"][number], key: number) {
    if (part.type === "file") {
      return <a key={key} href={part.url} download={part.filename}>{part.filename} </a>
    }
    if (!isToolUIPart(part)) return part.type === "text" && part.text
    const isLast = chat.messages.at(-1)?.parts.includes(part)
    if (part.state !== "approval-requested" || !isLast) return `[${part.state}] `
    return <span key={key}>
      {button("Approve", () => chat.approve(part.approval.id, true))}
      {button("Deny", () => chat.approve(part.approval.id, false))}
    </span>
  }
  function versions(id: string) {
    const { index, count } = chat.versions[id] ?? { index: 0, count: 1 }
    const next = () => chat.showVersion(id, (index + 1) % count)
    return count > 1 && button(`${index + 1} of ${count}`, next)
  }
  const send = (form: FormData) => void chat.send({
    text: form.get("text") as string, files: form.getAll("files") as File[],
  })
  const last = chat.messages.at(-1)?.id ?? ""
  return <main aria-busy={["loading", "submitted", "streaming"].includes(chat.status)}>
    {chat.hasOlder && button("Older messages", chat.loadOlder)}
    {chat.messages.map(({ id, role, parts }) => <p key={id}>
      <b>{role}:</b> {parts.map(show)} <i>{chat.outcomes[id]}</i> {versions(id)}
      {role === "assistant" && button("Regenerate", () => chat.regenerate(id))}
    </p>)}
    {chat.error && <div role="alert">{chat.error.message}</div>}
    {(chat.outcomes[last] || chat.endings[last]?.finishReason === "length") &&
      button("Continue", () => chat.continueAnswer())}
    {chat.failed[0] && button("Try again", chat.failed[0].retry)}
    <form action={send}>
      <input name="text" aria-label="Message" required />
      <input name="files" aria-label="Files" type="file" multiple />
      <button>Send</button> {button("Stop", chat.stop)}
    </form>
  </main>
}

export function Sidebar({ user }: { user: string }) {
  const { chats, hasMore, loadMore, rename } = useChatList({ user })
  return <nav style={{ width: "16rem" }}>
    <a href="/">New chat</a>
    {chats?.map(({ id, title, state }) => <p key={id}>
      <a href={`/?id=${encodeURIComponent(id)}`}>{title}</a> {state !== "idle" && state}
      {button("Rename", () => rename(id, prompt("Title", title) || title).catch(alert))}
    </p>)}
    {hasMore && button("More chats", loadMore)}
  </nav>
}

function button(label: string, act: () => unknown) {
  return <button type="button" onClick={() => void act()}>{label}</button>
}
