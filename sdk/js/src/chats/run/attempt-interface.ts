// What a run needs of an attempt. Only a run that another server can continue has one; the folder attempts implements
// it.
import type { ToolSet, UIMessage, UIMessageChunk } from "ai"
import type { Delivery } from "../../adapters/delivery.ts"
import type { CreateOptions, LeaseOptions, Puller, Writer } from "../../writer.ts"
import type { Overlap } from "../format/options.ts"
import type { Chat } from "../store/chat.ts"
import type { Prepared, PrepareOptions } from "./prepare.ts"
import type { Taken, Turn } from "./turn.ts"

export type AttemptState =
  /** The log lacks the request, so no other server could continue it. */
  | "entering"
  /** The log has the request, as a run or as a waiting one. */
  | "entered"
  /** The attempt has left the run to another one, and changes nothing more. */
  | "left"
  /** The run has ended with this attempt. */
  | "ended"

/** The attempt of this server at a run. Its methods stand in the order of their calls. */
export interface Attempt {
  readonly state: AttemptState
  /** It counts from 1. */
  readonly number: number
  /** The option `data` of the request, as JSON has stored it. */
  readonly data: unknown
  /** What the stream of the run has, unless this attempt creates it. */
  readonly taken: Taken | undefined
  /** Is aborted when the state becomes "left". */
  readonly left: AbortSignal
  /** The attempt has left the run to wait. The sender reads on from the store, and keeps its response. */
  readonly isFollowed: boolean

  /** Returns the writer of the run. The first attempt creates it with `create`, and stores what a later one needs. */
  open: (run: RunParts, create: CreateWriter) => Promise<Writer>
  /** Takes note that the log has the request. A waiting one calls it again when its run begins. */
  onEntered: (place: "waiting" | "running") => void
  /** Calls the model if the run still needs it, and returns the events that this attempt adds. */
  answer: (call: ModelCall) => Promise<Puller<UIMessageChunk>>
  /** Returns the messages of the log with the answer so far. */
  messagesAfter: (messages: UIMessage[]) => Promise<UIMessage[]>
  /** Returns options for `streamText` whose tools wait for the store. */
  prepare: <T extends ToolSet>(plain: Prepared<T>, options: PrepareOptions<T>) => Promise<Prepared<T>>
  /** Waits until the events so far are stored. */
  save: () => Promise<void>
  /** Takes a failed request to the store. It returns `true` if it has left the run to another attempt. */
  leaveAfter: (error: unknown) => boolean
  /** Takes note that this server has nothing more to do. `lacksEnd`: another one must add the end to the log. */
  end: (lacksEnd: boolean) => Promise<void>
}

export interface RunParts {
  chat: Chat
  turn: Turn
  overlap: Overlap
  delivery: Delivery<UIMessageChunk>
}

export type CreateWriter = (settings: CreateOptions & LeaseOptions) => Promise<Writer>

/** The two halves of a call of the application's function. */
export interface ModelCall {
  /** Reads the messages for the model. It has no result if the run has ended meanwhile. */
  load: () => Promise<UIMessage[] | undefined>
  /** Calls the function. `onError` gets the errors that its framework turns into chunks. */
  start: (onError?: (error: unknown) => void) => Promise<ModelSource>
}

export interface ModelSource extends Puller<UIMessageChunk> {
  /** A framework runs the tools. */
  isOfFramework: boolean
  /** The source does not wait for its reader, so its tools need `prepare`. A generator waits. */
  runsAhead: boolean
  /** Whether it has a tool with `execute`. Only the result of `streamText` shows this before the first call. */
  runsTools?: boolean | undefined
}

/** Gives the run of a request its first attempt. */
export interface FirstAttempts {
  /** `create` returns this run. */
  begin: <R>(data: unknown, create: (attempt: Attempt) => R) => R
  /** Calls a function when this server has handed over. The result cancels this. */
  onLeft: (listener: () => void) => () => void
}
