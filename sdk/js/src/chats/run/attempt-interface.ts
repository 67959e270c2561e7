// What a run needs of an attempt. Only a run that another server can continue has one; the folder attempts implements
// it.
import type { ToolSet, UIMessage, UIMessageChunk } from "ai"
import type { Delivery } from "../../adapters/delivery.ts"
import type { CreateOptions, LeaseOptions, Puller, Writer } from "../../writer.ts"
import type { Overlap } from "../format/options.ts"
import type { InterruptedCall } from "../format/progress.ts"
import type { Chat } from "../store/chat.ts"
import type { Prepared, PrepareOptions } from "./prepare.ts"
import type { Taken, Turn } from "./turn.ts"

/** The attempt of this server at a run. It ends with the run, or it leaves the run, and then changes nothing more. */
export interface Attempt {
  /** It counts from 1. */
  readonly number: number
  /** The option `data` of the request, as JSON has stored it. */
  readonly data: unknown
  /** What the earlier attempts have stored, if this is a later one. */
  readonly taken: Taken | undefined
  /** Is aborted when the attempt leaves its run to another one. */
  readonly left: AbortSignal
  /** It exists from `bind` on. */
  readonly steps: StepOrder

  /** Connects the attempt with its run. */
  bind: (chat: Chat, delivery: Delivery<UIMessageChunk>) => void
  /** Returns the writer of the run. The first attempt creates it with `create`, and stores what a later one needs. */
  open: (chat: Chat, turn: Turn, overlap: Overlap, create: CreateWriter) => Promise<Writer>
  /** Takes note that the log has the request, as a run or as a waiting one. */
  onEntered: () => void
  /** Takes a failed write. It returns `true` if it has left the run to another attempt. */
  leaveAfter: (error: unknown) => boolean
  /** Returns options for `streamText` whose tools wait for the store. */
  prepare: <T extends ToolSet>(plain: Prepared<T>, options: PrepareOptions<T>) => Promise<Prepared<T>>
  /** Takes note that this server has nothing more to do for the run. */
  end: () => Promise<void>
}

/** Keeps the model of an attempt from running ahead of the store. */
export interface StepOrder {
  readonly interrupted: InterruptedCall[]
  /** Returns the messages of the log with the answer so far. */
  messagesAfter: (messages: UIMessage[], runId: string, continues: string | undefined) => Promise<UIMessage[]>
  /** Is called with the last message before the model starts. */
  begin: (last: UIMessage | undefined) => Promise<void>
  /** Returns the events that this attempt adds. `isOfFramework`: a framework runs the tools of the source. */
  follow: (source: Puller<UIMessageChunk>, isOfFramework?: boolean) => Puller<UIMessageChunk>
  /** Waits until the events so far are stored. */
  save: () => Promise<void>
}

export type CreateWriter = (settings: CreateOptions & LeaseOptions) => Promise<Writer>

/** Gives the run of a request its first attempt. `create` returns this run. */
export interface FirstAttempts {
  begin: <R>(data: unknown, create: (attempt: Attempt) => R) => R
}
