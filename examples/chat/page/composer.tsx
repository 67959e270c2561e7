import type { Overlap } from "@mainstem/sdk/ai-sdk"
import { type MouseEvent, type Ref, type SyntheticEvent, useImperativeHandle, useRef, useState } from "react"
import { Icon } from "./icon.tsx"

export interface Draft {
  text: string
  files: File[]
  /** What the message does if an answer is running. */
  overlap: Overlap
}

export interface ComposerHandle {
  /** Adds a text after the one that the user has typed. */
  addText: (text: string) => void
}

interface Props {
  ref?: Ref<ComposerHandle>
  /** A hidden composer keeps its draft. */
  isHidden?: boolean
  /** The text of the message that the draft replaces. An edit keeps the files of this message. */
  editing?: string
  onAsk: (draft: Draft) => void
  onCancel?: () => void
  onStop: (() => void) | undefined
}

export function Composer({ ref, isHidden, editing, onAsk, onCancel, onStop }: Props) {
  const [text, setText] = useState(editing ?? "")
  const [files, setFiles] = useState<File[]>([])
  const [overlap, setOverlap] = useState<Overlap>("wait")
  const picker = useRef<HTMLInputElement>(null)
  const isEmpty = !text.trim() && !files.length
  useImperativeHandle(ref, () => ({ addText: (more) => setText((typed) => (typed.trim() ? `${typed}\n\n${more}` : more)) }), [])

  function attach(more: FileList | null) {
    if (editing === undefined) setFiles([...files, ...Array.from(more ?? [])])
    picker.current!.value = "" // The user can choose the same file again.
  }

  function submit(event: SyntheticEvent) {
    event.preventDefault()
    if (isEmpty) return
    onAsk({ text, files, overlap })
    setText("")
    setFiles([])
  }

  // Stop takes the place of Send, so it gets the second click of a double click.
  function stop(event: MouseEvent) {
    if (event.detail < 2) onStop?.()
  }

  if (isHidden) return null
  return (
    <form className="composer" onSubmit={submit}>
      {files.length > 0 && (
        <div className="files">
          {files.map((file, i) => (
            <span key={i} className="file">
              <Icon name="file" /> <span>{file.name}</span>
              <button type="button" aria-label={`Remove ${file.name}`} onClick={() => setFiles(files.toSpliced(i, 1))}>
                <Icon name="close" />
              </button>
            </span>
          ))}
        </div>
      )}
      <input ref={picker} type="file" multiple hidden onChange={(event) => attach(event.currentTarget.files)} />
      {editing === undefined && (
        <button type="button" className="attach" aria-label="Attach files" onClick={() => picker.current?.click()}>
          <Icon name="attach" />
        </button>
      )}
      <textarea
        aria-label="Message"
        placeholder="Ask anything"
        rows={1}
        autoFocus
        value={text}
        onChange={(event) => setText(event.currentTarget.value)}
        onPaste={(event) => attach(event.clipboardData.files)}
        onKeyDown={(event) => event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing && submit(event)}
      />
      {editing !== undefined && <button type="button" onClick={onCancel}>Cancel</button>}
      {onStop && !isEmpty && (
        <select aria-label="During an answer" value={overlap} onChange={(event) => setOverlap(event.target.value as Overlap)}>
          <option value="wait">Queue</option>
          <option value="steer">Steer</option>
          <option value="replace">Interrupt</option>
        </select>
      )}
      {onStop && isEmpty ? (
        <button key="stop" type="button" className="primary" aria-label="Stop" onClick={stop}><Icon name="stop" /></button>
      ) : (
        <button key="send" className="primary" aria-label="Send" disabled={isEmpty}><Icon name="send" /></button>
      )}
    </form>
  )
}
