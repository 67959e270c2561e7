"use client"
import { useChat } from "@ai-sdk/react"
import type { UIMessage } from "ai"

export function Chat(props: { id: string; messages: UIMessage[]; resume: boolean }) {
  const { messages, sendMessage, status, error } = useChat(props)
  const isAnswering = status === "submitted" || status === "streaming"
  // The function stop of useChat would only close the connection, as a reload does.
  const stop = () => void fetch(`/api/chat/${props.id}/stream`, { method: "DELETE" })
  return (
    <main>
      {messages.map(({ id, role, parts }) => (
        <p key={id}>
          <b>{role}:</b> {parts.map((part) => (part.type === "text" ? part.text : ""))}
        </p>
      ))}
      {error && <p role="alert">The answer has failed. Ask again.</p>}
      <form action={(form) => void sendMessage({ text: form.get("text") as string })}>
        <input name="text" aria-label="Question" required />
        <button disabled={isAnswering}>Send</button>
        <button type="button" disabled={!isAnswering} onClick={stop}>Stop</button>
      </form>
    </main>
  )
}
