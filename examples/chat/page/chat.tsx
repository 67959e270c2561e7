import type { Reader } from "@mainstem/sdk/browser"
import { useEffect, useRef, useState } from "preact/hooks"
import { answerOf, chatOf, type Session, type Token } from "../streams.ts"
import { api } from "./api.ts"
import { useAction, useAnswer, useHistory } from "./hooks.ts"
import { Icon } from "./icon.tsx"
import { Markdown } from "./markdown.tsx"

interface Props {
  session: Session
  reader: Reader
  id: string
  /** The end of the history, if the chat exists. */
  tail: string | undefined
  isNew: boolean
}

const endings = { stopped: "Stopped", failed: "The answer is incomplete. Ask again." }

export function Chat({ session: { user }, reader, id, tail, isNew }: Props) {
  const scroller = useRef<HTMLDivElement>(null)
  const top = useRef<HTMLParagraphElement>(null)
  const [atTop, setAtTop] = useState(false)
  const { entries, hasOlder } = useHistory(reader, chatOf(user, id), tail, atTop)
  const questions = entries.filter((entry) => entry.role === "user")
  const answers = new Map(entries.filter((entry) => entry.role === "assistant").map((entry) => [entry.id, entry]))

  // The history lacks the last answer while the model writes it.
  const last = questions.at(-1)?.id
  const open = last && !answers.has(last) ? last : undefined
  const live = useAnswer(reader, open && answerOf(user, open))
  const running = live.closed ? undefined : open

  useEffect(() => {
    if (!top.current) return
    const observer = new IntersectionObserver((changes) => setAtTop(changes.at(-1)!.isIntersecting))
    observer.observe(top.current)
    return () => observer.disconnect()
  }, [hasOlder])

  async function ask(text: string) {
    await api("POST", `chats/${id}`, { text })
    location.hash = id
    scroller.current?.scrollTo(0, 0)
  }

  return (
    <>
      <div class="scroller" ref={scroller} tabIndex={0} role="region" aria-label="Messages">
        <div class="messages">
          {isNew && (
            <div class="welcome">
              <h2>What would you like to know?</h2>
              <p class="muted">Reload or open a second tab during an answer. It continues.</p>
            </div>
          )}
          {hasOlder && <p class="older muted" ref={top}>Loading older messages…</p>}
          {questions.map(({ id, text }) => {
            const answer = id === open ? live : answers.get(id)
            const name = answerOf(user, id)
            return (
              <article key={id}>
                <p class="question">{text}</p>
                {answer ? <Answer {...answer} running={id === running} /> : <Uncopied reader={reader} name={name} />}
              </article>
            )
          })}
        </div>
      </div>
      <Composer onAsk={ask} onStop={running ? () => api("POST", `answers/${running}/stop`) : undefined} />
    </>
  )
}

export function DeleteChat({ id }: { id: string }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const { run, pending, error } = useAction()
  const remove = () => run(() => api("DELETE", `chats/${id}`).then(() => (location.hash = "")))
  return (
    <>
      <button class="delete" aria-label="Delete this chat" onClick={() => dialog.current?.showModal()}>
        <Icon name="delete" />
      </button>
      <dialog ref={dialog} aria-labelledby="delete-chat-title">
        <h2 id="delete-chat-title">Delete this chat?</h2>
        <p class="muted">You cannot undo it.</p>
        {error && <p role="alert">{error}</p>}
        <button onClick={() => dialog.current?.close()}>Cancel</button>
        <button class="danger" disabled={pending} onClick={remove}>Delete</button>
      </dialog>
    </>
  )
}

function Answer({ text, end, running }: Token & { running: boolean }) {
  return (
    <>
      <div class="answer" aria-busy={running}><Markdown text={text} /></div>
      {end && <p class={`ending ${end}`}>{endings[end]}</p>}
    </>
  )
}

/** An earlier answer that the history lacks, because its server has died or still writes it. */
function Uncopied({ reader, name }: { reader: Reader; name: string }) {
  const answer = useAnswer(reader, name)
  return <Answer {...answer} running={!answer.closed} />
}

function Composer({ onAsk, onStop }: { onAsk: (text: string) => Promise<void>; onStop?: () => Promise<void> }) {
  const [text, setText] = useState("")
  const { run, pending, error } = useAction()
  const canAsk = !onStop && !pending && !!text.trim()
  function submit(event: Event) {
    event.preventDefault()
    // The text stays in the field until the server has it.
    if (canAsk) run(() => onAsk(text).then(() => setText((current) => (current === text ? "" : current))))
  }
  return (
    <form class="composer" onSubmit={submit}>
      {error && <p role="alert">{error}</p>}
      <textarea
        aria-label="Question"
        placeholder="Ask anything"
        rows={1}
        autofocus
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
        onKeyDown={(event) => event.key === "Enter" && !event.shiftKey && !event.isComposing && submit(event)}
      />
      {onStop ? (
        <button type="button" class="primary" aria-label="Stop" onClick={() => run(onStop)}><Icon name="stop" /></button>
      ) : (
        <button class="primary" aria-label="Send" disabled={!canAsk}><Icon name="send" /></button>
      )}
    </form>
  )
}
