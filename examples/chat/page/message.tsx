import type { SharedChatState } from "@mainstem/sdk/react"
import type { UIMessage } from "ai"
import type { ComponentProps, ReactNode } from "react"
import { Icon } from "./icon.tsx"
import { Answer, Question } from "./parts.tsx"

interface Props extends Omit<ComponentProps<typeof Answer>, "parts"> {
  message: UIMessage
  outcome?: keyof typeof endings
  ending?: SharedChatState["endings"][string]
  /** The line below the message. */
  children: ReactNode
}

const endings = {
  stopped: "Stopped",
  failed: "The model has failed.",
  lost: "The answer is incomplete, because its server has failed.",
}

export function Message({ message: { role, parts }, outcome, ending, children, ...answer }: Props) {
  return (
    <article className={role}>
      {role === "user" ? <Question parts={parts} /> : <Answer parts={parts} {...answer} />}
      {outcome && <p className={`ending ${outcome}`}>{endings[outcome]} {outcome === "failed" && ending?.errorText}</p>}
      {ending?.finishReason === "length" && <p className="ending">The answer has reached the limit of tokens.</p>}
      <div className="actions">{children}</div>
    </article>
  )
}

/** Shows "2 of 3". Without `show`, the arrows are disabled. */
export function Versions({ index, count, show }: SharedChatState["versions"][string] & { show?: (index: number) => void }) {
  return (
    <span className="versions">
      <button aria-label="Previous version" disabled={!show || index === 0} onClick={() => show?.(index - 1)}>
        <Icon name="previous" />
      </button>
      {index + 1} of {count}
      <button aria-label="Next version" disabled={!show || index === count - 1} onClick={() => show?.(index + 1)}>
        <Icon name="next" />
      </button>
    </span>
  )
}
