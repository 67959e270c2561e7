// The entries of a log from which messages are built. docs/design/chat-format.md is their specification.
import type { UIMessage } from "ai"

/** [How an answer has ended](chat-behaviour.md#how-an-answer-ends). */
export type Outcome = "finished" | "stopped" | "failed" | "lost"

/** What a browser has added to a tool call. */
export interface ToolResult {
  toolCallId: string
  state: string
  output?: unknown
  errorText?: string | undefined
  approval?: { approved: boolean; reason?: string | undefined } | undefined
}

/** An entry of a branch, without its parent. The entries of earlier releases have no `time`. */
export type Step =
  | { type: "message"; message: UIMessage; replaces?: true; revised?: true | undefined; time?: string | undefined }
  | { type: "results"; results: ToolResult[] }
  | {
      type: "run"
      id: string
      format: string
      continues?: string | undefined
      /** Its answer is a version of a message, also if it stays empty. */
      isVersion?: true | undefined
      time?: string | undefined
      /** The first entry of the messages that its model has got from the store, if there are older ones. */
      window?: number | undefined
    }
  | {
      type: "end"
      outcome: Outcome
      messageId: string
      events: unknown[]
      /** The calls and results that have followed an error. No tab shows them, but a continuation needs them. */
      afterError?: unknown[] | undefined
      steered?: string[]
      attempts?: number
      /** A tool goes on after the stop. The writer replaces this entry when it has the result. */
      running?: true | undefined
    }
