import { type FailedAction, useSharedChat } from "@mainstem/sdk/react"
import type { UIMessage } from "ai"
import { useEffect, useRef, useState } from "react"
import { api, send } from "./api.ts"
import { RemoveMessage } from "./chat-menu.tsx"
import { Composer, type ComposerHandle, type Draft } from "./composer.tsx"
import { Message, Versions } from "./message.tsx"
import { textOf } from "./parts.tsx"
import { Reconnecting } from "./reconnecting.tsx"

export function Chat({ id, user }: { id: string; user: string }) {
  const chat = useSharedChat({ id, user, fetch: send, throttle: 50 })
  const { messages, status, hasOlder, loadOlder, isReconnecting } = chat
  const isAnswering = status === "submitted" || status === "streaming"
  const [editing, setEditing] = useState<UIMessage>()
  // Another version, or another device, can take the message out of the view while the user edits it.
  const edited = messages.find((message) => message.id === editing?.id)
  const [removing, setRemoving] = useState<string>()
  const composer = useRef<ComposerHandle>(null)
  const stop = isAnswering ? () => void chat.stop() : undefined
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
    void (edited ? chat.edit(edited.id, { text }, options) : chat.send({ text, files }, options))
    setEditing(undefined)
    location.hash = id
    scroller.current?.scrollTo(0, 0)
  }

  function show(message: UIMessage) {
    const [isLast, versions] = [message === messages.at(-1), chat.versions[message.id]]
    const isIncomplete = chat.outcomes[message.id] || chat.endings[message.id]?.finishReason === "length"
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
              <button disabled={!!editing} onClick={() => setEditing(message)}>Edit</button>
            ) : (
              <button onClick={() => void chat.regenerate(message.id)}>Regenerate</button>
            )}
            <button onClick={() => setRemoving(message.id)}>Remove</button>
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
          {chat.failed.map((action) => (
            <Failure key={action.id} action={action} onRewrite={editing ? undefined : (text) => composer.current?.addText(text)} />
          ))}
          {editing && !edited && (
            <p role="alert">The message that you are editing is no longer shown. Send adds your text as a new message.</p>
          )}
        </div>
      </div>
      <Composer ref={composer} isHidden={!!editing} onAsk={ask} onStop={stop} />
      {editing && <Composer editing={textOf(editing)} onAsk={ask} onCancel={() => setEditing(undefined)} onStop={stop} />}
      {removing !== undefined && (
        <RemoveMessage
          versions={chat.versions[removing]?.count ?? 1}
          remove={() => api("DELETE", `chat/${id}/messages/${encodeURIComponent(removing)}`)}
          onClose={() => setRemoving(undefined)}
        />
      )}
    </>
  )
}

/**
 * Shows an action that the server has not stored, with its message if it has one. A repetition does not help against
 * a file that is too large, so `onRewrite` gives the text back to the user.
 */
function Failure({ action, onRewrite }: { action: FailedAction; onRewrite: ((text: string) => void) | undefined }) {
  const { message, error, retry, discard } = action
  const text = message && textOf(message)
  function rewrite() {
    onRewrite?.(text!)
    discard()
  }
  const choice = (
    <>
      <span role="alert">{error.message}</span>
      <button onClick={() => void retry()}>Try again</button>
      {text && <button disabled={!onRewrite} onClick={rewrite}>Rewrite</button>}
      <button onClick={discard}>Discard</button>
    </>
  )
  return <div className="failure">{message ? <Message message={message}>{choice}</Message> : <p className="actions">{choice}</p>}</div>
}
