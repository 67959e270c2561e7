import { type FailedAction, useSharedChat } from "@mainstem/sdk/react"
import type { UIMessage } from "ai"
import { useEffect, useRef, useState } from "react"
import { api, send } from "./api.ts"
import { Composer, type Draft } from "./composer.tsx"
import { useAction } from "./hooks.ts"
import { Message, Versions } from "./message.tsx"
import { textOf } from "./parts.tsx"
import { Reconnecting } from "./reconnecting.tsx"

export function Chat({ id, user }: { id: string; user: string }) {
  const chat = useSharedChat({ id, user, fetch: send, throttle: 50 })
  const { messages, status, hasOlder, loadOlder, isReconnecting } = chat
  const isAnswering = status === "submitted" || status === "streaming"
  const [editing, setEditing] = useState<UIMessage>()
  const removal = useAction()
  const scroller = useRef<HTMLDivElement>(null)
  const top = useRef<HTMLParagraphElement>(null)

  useEffect(() => {
    if (!top.current) return
    const observer = new IntersectionObserver((changes) => changes.at(-1)!.isIntersecting && void loadOlder())
    observer.observe(top.current)
    return () => observer.disconnect()
  }, [loadOlder, hasOlder, isReconnecting, messages[0]?.id])

  function ask({ text, files, overlap }: Draft) {
    const options = { body: { overlap } }
    void (editing ? chat.edit(editing.id, { text }, options) : chat.send({ text, files }, options))
    setEditing(undefined)
    location.hash = id
    scroller.current?.scrollTo(0, 0)
  }

  function show(message: UIMessage) {
    const [isLast, versions] = [message === messages.at(-1), chat.versions[message.id]]
    const isIncomplete = chat.outcomes[message.id] || chat.endings[message.id]?.finishReason === "length"
    const remove = () => api("DELETE", `chat/${id}/messages/${encodeURIComponent(message.id)}`)
    return (
      <Message
        key={message.id}
        message={message}
        outcome={chat.outcomes[message.id]}
        ending={chat.endings[message.id]}
        isRunning={isLast && isAnswering}
        approve={isLast && !isAnswering ? (approvalId, approved) => void chat.approve(approvalId, approved) : undefined}
      >
        {chat.attempts[message.id] && <span>Attempt {chat.attempts[message.id]}</span>}
        {isLast && chat.isPaused && <span role="status">The model is not available. The answer continues soon.</span>}
        {versions && <Versions {...versions} show={isAnswering ? undefined : (i) => void chat.showVersion(message.id, i)} />}
        {!isAnswering && (
          <>
            {isLast && isIncomplete && <button onClick={() => void chat.continueAnswer()}>Continue</button>}
            {message.role === "user" ? (
              <button onClick={() => setEditing(message)}>Edit</button>
            ) : (
              <button onClick={() => void chat.regenerate(message.id)}>Regenerate</button>
            )}
            <button onClick={() => removal.run(remove)}>Remove</button>
          </>
        )}
      </Message>
    )
  }

  return (
    <>
      {isReconnecting && <Reconnecting />}
      <div className="scroller" ref={scroller} tabIndex={0} role="region" aria-label="Messages">
        <div className="messages">
          {status === "ready" && !messages.length && (
            <div className="welcome">
              <h2>What would you like to know?</h2>
              <p className="muted">Reload or open a second tab during an answer. It continues.</p>
            </div>
          )}
          {hasOlder && <p className="older muted" ref={top}>Loading older messages…</p>}
          {messages.map(show)}
          {chat.waiting.map((message) => <Message key={message.id} message={message}>Waiting</Message>)}
          {chat.failed.map((action) => <Failure key={action.id} action={action} />)}
          {removal.error && <p role="alert">{removal.error}</p>}
        </div>
      </div>
      <Composer
        key={editing?.id}
        editing={editing && textOf(editing)}
        onAsk={ask}
        onCancel={() => setEditing(undefined)}
        onStop={isAnswering ? () => void chat.stop() : undefined}
      />
    </>
  )
}

/** Shows an action that the server has not stored, with its message if it has one. */
function Failure({ action: { message, error, retry, discard } }: { action: FailedAction }) {
  const choice = (
    <>
      <span role="alert">{error.message}</span>
      <button onClick={() => void retry()}>Try again</button>
      <button onClick={discard}>Discard</button>
    </>
  )
  return <div className="failure">{message ? <Message message={message}>{choice}</Message> : <p className="actions">{choice}</p>}</div>
}
