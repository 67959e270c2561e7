// Runs the calls that an answer has left to the browser. All open tabs see them, so a tab first claims a call at the
// server. The claim expires when its tab is gone, and another tab then takes the call over.
//
// If the tab closes while one of two functions is still running, or if the user discards their failed results, another
// tab can run both again.
import type { UIMessage } from "ai"
import { sleep } from "../../streams.ts"
import { answerTimes } from "../../times.ts"
import type { ToolResult } from "../format/entries.ts"
import { retryParameter } from "../format/refusals.ts"
import { type ToolPart, toolsOf } from "../format/results.ts"
import { needsResponse } from "./actions.ts"
import { change, type Send, type StatusError } from "./backend.ts"
import type { PageTool } from "./interface.ts"

/** The calls of one step. */
interface Work {
  messageId: string
  calls: ToolPart[]
  state: "claiming" | "running" | "done"
  end: AbortController
}

interface Owner {
  /** Returns the function for a call, if this tab has one. */
  toolOf: (call: ToolPart) => PageTool | undefined
  onResult: (messageId: string, result: ToolResult) => void
  onChange: () => void
}

export class BrowserTools {
  /** Why a claim has failed, unless another tab has the call. */
  error: Error | undefined
  readonly #send: Send
  readonly #tabId: string
  readonly #owner: Owner
  #work: Work | undefined

  constructor(send: Send, tabId: string, owner: Owner) {
    this.#send = send
    this.#tabId = tabId
    this.#owner = owner
  }

  get state(): Work["state"] {
    return this.#work?.state ?? "done"
  }

  /**
   * Begins and ends the work. `last` is the last stored message. `shown` is this message with the responses of the tab,
   * if the tab may begin a call of it.
   */
  review(last: UIMessage | undefined, shown: UIMessage | undefined, hasAsked: boolean): void {
    const open = new Set(
      toolsOf(last)
        .filter(isLeftToBrowser)
        .map(({ toolCallId }) => toolCallId),
    )
    const own = toolsOf(shown).filter(
      (call) => isLeftToBrowser(call) && open.has(call.toolCallId) && this.#owner.toolOf(call),
    )
    // A result goes to the server together with the other responses. Two tabs must not each hold a part of them.
    const due = toolsOf(shown).some((call) => needsResponse(call) && !own.includes(call)) ? [] : own
    const work = this.#work
    const isOpen = work?.messageId === last?.id && work?.calls.some(({ toolCallId }) => open.has(toolCallId))
    if (work && (!isOpen || (work.state === "claiming" && !due.length))) this.#end()
    if (this.#work || !due.length) return
    this.#work = { messageId: last!.id, calls: due, state: "claiming", end: new AbortController() }
    void this.#run(this.#work, hasAsked)
  }

  /** Ends the calls without a result, and gives each an error. */
  stop(shown: UIMessage | undefined): void {
    const work = this.#work
    if (!work || work.state === "done") return
    work.state = "done"
    work.end.abort()
    const open = new Set(
      toolsOf(shown)
        .filter(isLeftToBrowser)
        .map(({ toolCallId }) => toolCallId),
    )
    for (const { toolCallId } of work.calls.filter(({ toolCallId }) => open.has(toolCallId))) {
      this.#owner.onResult(work.messageId, {
        toolCallId,
        state: "output-error",
        errorText: "The tool call was interrupted.",
      })
    }
  }

  /** Stops renewing the claims of finished calls, when the tab will not send their results. */
  rest(): void {
    if (this.#work?.state === "done") this.#work.end.abort()
  }

  #end(): void {
    this.#work?.end.abort()
    this.#work = undefined
    this.error = undefined
  }

  async #run(work: Work, hasAsked: boolean): Promise<void> {
    const { signal } = work.end
    if (!hasAsked) await sleep(answerTimes.claimMs, signal)
    while (!signal.aborted && !(await this.#claim(work))) await sleep(answerTimes.claimMs, signal)
    if (signal.aborted) return
    work.state = "running"
    void Promise.all(work.calls.map((call) => this.#call(call, work))).then(() => {
      work.state = "done"
      this.#owner.onChange()
    })
    // The claims last until the chat has the results, so that no other tab repeats a finished call.
    for (;;) {
      await sleep(answerTimes.claimRenewMs, signal)
      if (signal.aborted) return
      await this.#claim(work)
    }
  }

  // All tabs claim in the same order, so one of them gets all calls.
  async #claim({ calls, end: { signal } }: Work): Promise<boolean> {
    let error: StatusError | undefined
    try {
      for (const { toolCallId } of calls)
        await change(this.#send, { [retryParameter]: "" }, "PATCH", { claim: toolCallId, page: this.#tabId })
    } catch (cause) {
      error = cause as StatusError
    }
    const isTaken = error?.reason ? error.reason === "CONFLICT" : error?.status === 409
    const shown = isTaken ? undefined : error
    if (!signal.aborted && (shown || this.error)) {
      this.error = shown
      this.#owner.onChange()
    }
    return !error
  }

  async #call(call: ToolPart, { messageId, end: { signal } }: Work): Promise<void> {
    const { toolCallId } = call
    let result: ToolResult
    try {
      const output = await this.#owner.toolOf(call)?.(call.input, { toolCallId, abortSignal: signal })
      result = { toolCallId, state: "output-available", output: asJson(output) }
    } catch (error) {
      result = { toolCallId, state: "output-error", errorText: error instanceof Error ? error.message : String(error) }
    }
    if (!signal.aborted) this.#owner.onResult(messageId, result)
  }
}

/** Returns a value as the chat will have it. */
export function asJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value) ?? "null")
}

// The server runs an approved call of its own tools, so one that is stored as approved and still open is that of a
// browser.
function isLeftToBrowser({ state, approval, providerExecuted }: ToolPart): boolean {
  return !providerExecuted && (state === "input-available" || (state === "approval-responded" && approval.approved))
}
