import { type DynamicToolUIPart, type FileUIPart, getToolName, isToolUIPart, type ToolUIPart, type UIMessage } from "ai"
import { Fragment } from "react"
import { Icon } from "./icon.tsx"
import { Markdown } from "./markdown.tsx"

type Approve = (approvalId: string, approved: boolean) => void

const toolTitles: Record<string, string> = { sendEmail: "Send an email", research: "Research" }

const toolStates: Record<string, string> = {
  "approval-requested": "Needs approval",
  "output-available": "Done",
  "output-denied": "Denied",
  "output-error": "Failed",
}

export function textOf({ parts }: Pick<UIMessage, "parts">): string {
  return parts.map((part) => (part.type === "text" ? part.text : "")).join("")
}

/** Shows the files and the text of a user. */
export function Question({ parts }: Pick<UIMessage, "parts">) {
  const [files, text] = [parts.filter((part) => part.type === "file"), textOf({ parts })]
  return (
    <>
      {files.length > 0 && <div className="files">{files.map((file, i) => <Attachment key={i} file={file} />)}</div>}
      {text && <p className="question">{text}</p>}
    </>
  )
}

/** Without `approve`, an open approval has no buttons. */
export function Answer({ parts, isRunning, approve }: Pick<UIMessage, "parts"> & { isRunning?: boolean; approve?: Approve }) {
  function show(part: UIMessage["parts"][number], i: number) {
    const isGrowing = !!isRunning && i === parts.length - 1
    if (part.type === "text") return <Markdown key={i} text={part.text} isGrowing={isGrowing} />
    if (part.type === "reasoning") return part.text && <Reasoning key={i} text={part.text} isGrowing={isGrowing} />
    if (part.type === "file") return <Attachment key={i} file={part} />
    if (part.type === "steering-message") return <Question key={i} parts={part.parts} />
    return isToolUIPart(part) && <Tool key={i} call={part} approve={approve} />
  }
  return <div className="answer" aria-busy={isRunning}>{parts.map(show)}</div>
}

function Attachment({ file: { url, mediaType, filename = "File" } }: { file: FileUIPart }) {
  if (/^image\/(png|jpeg|gif|webp|avif)$/.test(mediaType)) {
    return <a href={url} target="_blank"><img src={url} alt={filename} loading="lazy" /></a>
  }
  return <a className="file" href={url} download={filename}><Icon name="file" /> <span>{filename}</span></a>
}

function Reasoning({ text, isGrowing }: { text: string; isGrowing: boolean }) {
  return (
    <details className="reasoning" open={isGrowing}>
      <summary>{isGrowing ? "Thinking…" : "Reasoning"}</summary>
      <Markdown text={text} isGrowing={isGrowing} />
    </details>
  )
}

function Tool({ call, approve }: { call: ToolUIPart | DynamicToolUIPart; approve?: Approve }) {
  const name = getToolName(call)
  return (
    <div className="tool">
      <p><strong>{toolTitles[name] ?? name}</strong> <span className={call.state}>{toolStates[call.state] ?? "Running"}</span></p>
      <Fields value={call.input} />
      {call.state === "approval-requested" && approve && (
        <div>
          <button className="primary" onClick={() => approve(call.approval.id, true)}>Approve</button>
          <button onClick={() => approve(call.approval.id, false)}>Deny</button>
        </div>
      )}
    </div>
  )
}

/** Shows the whole input of a tool, because the user must see what they approve. */
function Fields({ value }: { value: unknown }) {
  if (typeof value !== "object" || !value) return (value as string | number | boolean | null | undefined)?.toString()
  return (
    <dl>
      {Object.entries(value as Record<string, unknown>).map(([key, field]) => (
        <Fragment key={key}><dt>{key}</dt><dd><Fields value={field} /></dd></Fragment>
      ))}
    </dl>
  )
}
