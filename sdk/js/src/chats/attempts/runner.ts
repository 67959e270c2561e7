// The object behind `createRuns`. It follows the folder of the leases, and continues the runs of other servers. At
// SIGTERM, the application calls `handOver`, which leaves the own runs to them.
import { inBackground, report } from "../../adapters/shared.ts"
import { InvalidRequestError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { childOf, noop, within } from "../../streams.ts"
import { times } from "../../times.ts"
import { WebhookError } from "../../webhooks.ts"
import type { ChatsOptions } from "../format/options.ts"
import { interruptedOf } from "../format/progress.ts"
import type { Job } from "../format/records.ts"
import type { ChatRequest } from "../format/request.ts"
import { cutAt } from "../routes/responses.ts"
import type { Attempt, FirstAttempts } from "../run/attempt-interface.ts"
import type { Generate } from "../run/model-call.ts"
import { Run } from "../run/run.ts"
import { LeasedAttempt, type Origin } from "./attempt.ts"
import { Backlog, concurrentTakeovers, type Take } from "./backlog.ts"
import { type LeaseId, leaseSecondsMax } from "./leases.ts"
import { checkAtStart, withRights } from "./rights.ts"
import { type Seat, Seats } from "./seats.ts"
import { type RunsOptions, type Settings, settingsOf } from "./settings.ts"
import { takeOver, type Takeover } from "./takeover.ts"

export interface RunsControls {
  /**
   * Makes this server continue the runs of other servers below the `prefix` of its chats, until `handOver`.
   * After a crash, it does so when
   * [`leaseSeconds`](javascript.md#options-of-all-adapters) have passed. Call it once, when your server
   * starts.
   *
   * It first checks the token, and throws if a right for `folder` is missing or TLS fails. It also
   * throws if the token cannot read below the `prefix` of the chats.
   *
   * An outage of the nodes does not make it throw. It reports the outage to `onError`, and keeps trying. A
   * mistyped host looks like an outage, so watch this error after a change of `url`.
   */
  start: () => Promise<void>
  /**
   * Leaves all runs of this server to other servers, including the runs of requests that arrive later. It
   * then ends the open responses of `runs.handle`. When it returns, your process can exit.
   *
   * When a run [has finished its step](chat-behaviour.md#hand-overs-and-crashes), `handOver` aborts the signal
   * of the model. Your `onAbort` and `onFinish` therefore run as after a stop, although the answer continues on
   * another server.
   *
   * You cannot undo a hand-over. If a serverless function calls `handOver`, let it call `createRuns` in each
   * invocation.
   */
  handOver: (options?: {
    /**
     * How long `handOver` waits for the current steps. After that, a call of the model is dropped, and a tool
     * is [interrupted](chat-behaviour.md#interrupted-tools). Choose less than the time after which your host
     * kills the process.
     *
     * @defaultValue `20`.
     */
    graceSeconds?: number
  }) => Promise<void>
  /**
   * Replaces `runs.start` on a serverless host, where no process is always running. It responds to the
   * webhook of a [subscription](guides/subscriptions.md) to the closes of streams in `folder`. It verifies
   * the signature, and continues the runs that have lost their server. The work on the runs goes to
   * `waitUntil`.
   */
  handleWake: (request: Request) => Promise<Response>
  /** Waits until this object has no run, for example at the end of a test. */
  idle: () => Promise<void>
}

const dataBytesMax = 16 * 1024

export class Runner implements RunsControls, FirstAttempts {
  readonly #generate: Generate
  readonly #settings: Settings
  readonly #seats: Seats
  readonly #attempts = new Map<LeasedAttempt, Promise<void>>()
  readonly #takeovers = new Set<Promise<unknown>>()
  // Each ends a response after the hand-over. A signal would warn of so many listeners.
  readonly #responses = new Set<() => void>()
  // Is aborted when the hand-over begins.
  readonly #leaving = new AbortController()
  #hasLeft = false
  #graceMs = 0
  #started: Promise<void> | undefined

  constructor(mainstem: Mainstem, options: ChatsOptions, generate: Generate, own: RunsOptions) {
    this.#generate = generate
    this.#settings = settingsOf(mainstem, options, own)
    this.#seats = new Seats(this.#settings.maxRuns)
  }

  start(): Promise<void> {
    const { signal } = this.#leaving
    const start = async () => {
      await checkAtStart(this.#settings, signal).catch((error: unknown) => {
        this.#started = undefined
        throw error
      })
      if (!this.#settings.maxRuns) return
      void new Backlog(this.#settings, this.#seats, (id, seat) => this.#take(id, seat), signal).follow()
    }
    return (this.#started ??= start())
  }

  async handOver({ graceSeconds = 20 }: { graceSeconds?: number } = {}): Promise<void> {
    if (!(graceSeconds >= 0 && graceSeconds <= leaseSecondsMax)) {
      throw new InvalidRequestError(`graceSeconds is invalid. Pass a number from 0 to ${leaseSecondsMax}.`)
    }
    this.#graceMs = graceSeconds * 1000
    this.#leaving.abort()
    for (const attempt of this.#attempts.keys()) attempt.handOver(this.#graceMs)
    // Without the nodes, the leases hand the runs over.
    await within(this.#graceMs + times.patienceMs, this.idle())
    this.#hasLeft = true
    for (const end of this.#responses) end()
  }

  async handleWake(request: Request): Promise<Response> {
    const { leases, options } = this.#settings
    try {
      const { streams } = await leases.mainstem.verifyWebhook(request)
      const ids = streams.flatMap(({ path, closed }) => (closed && leases.idOf(path)) || [])
      ids.sort((a, b) => Number(!a.number) - Number(!b.number)) // Started runs go first.
      let isDone = true
      const take = async () => {
        for (let id; (id = ids.shift());) {
          const result = await this.#take(id, this.#seats.take())
          isDone &&= result === "done"
          if (result === "failed") return
        }
      }
      await Promise.all(Array.from({ length: concurrentTakeovers }, take))
      if (isDone) return Response.json({ done: true })
    } catch (error) {
      if (error instanceof WebhookError) return new Response(error.message, { status: 401 })
      report(error, options)
    }
    // The nodes then call the webhook again.
    return new Response("A run could not be taken. Send the wake again.", { status: 503 })
  }

  async idle(): Promise<void> {
    while (this.#attempts.size || this.#takeovers.size)
      await Promise.allSettled([...this.#attempts.values(), ...this.#takeovers])
  }

  begin<R>(data: unknown, create: (attempt: Attempt) => R): R {
    const text = JSON.stringify(data) as string | undefined
    if (new TextEncoder().encode(text).length > dataBytesMax) {
      // This is no mistake of the browser, so `handle` throws it.
      throw new RangeError(
        `The option data has more than ${dataBytesMax} bytes as JSON. Store an ID in place of the value.`,
      )
    }
    const seat = this.#seats.take()
    try {
      return this.#add({ data: text && (JSON.parse(text) as unknown), seat }, create).run
    } catch (error) {
      seat?.leave()
      throw error
    }
  }

  /** Ends the response to a GET with the hand-over, so that its tab asks another server. */
  async serve(request: Request, respond: (request: Request) => Promise<Response>): Promise<Response> {
    if (request.method !== "GET" || this.#hasLeft) return respond(request)
    const polling = childOf(request.signal)
    const forget = this.onLeft(() => polling.abort())
    const own = new Request(request.url, { headers: request.headers, signal: polling.signal })
    const response = await respond(own).finally(forget)
    return cutAt(response, (cut) => this.onLeft(cut), new URL(request.url).searchParams.has("answer"))
  }

  onLeft(listener: () => void): () => void {
    if (this.#hasLeft) listener()
    else this.#responses.add(listener)
    return () => this.#responses.delete(listener)
  }

  #add<R>(origin: Origin, create: (attempt: Attempt) => R) {
    let onEnd!: () => void
    const ended = new Promise<void>((resolve) => (onEnd = resolve))
    const attempt = new LeasedAttempt(this.#settings, origin, () => {
      this.#attempts.delete(attempt)
      onEnd()
    })
    const run = create(attempt)
    this.#attempts.set(attempt, ended)
    if (this.#leaving.signal.aborted) attempt.handOver(this.#graceMs)
    return { run, ended }
  }

  async #take(id: LeaseId, seat: Seat | undefined): ReturnType<Take> {
    const { leases, options } = this.#settings
    const take = async () => {
      if (this.#leaving.signal.aborted) return "failed"
      const result = await takeOver(this.#settings, id, seat)
      if (typeof result !== "object") return result ?? "done"
      this.#continue(result, seat!)
      seat = undefined
      return "done"
    }
    const work = take()
    this.#takeovers.add(work)
    try {
      return await work
    } catch (error) {
      const streams = `${leases.folder}** and for all chats. Without them, this server cannot continue a run`
      report(withRights(error, streams), options)
      return "failed"
    } finally {
      this.#takeovers.delete(work)
      seat?.leave()
    }
  }

  #continue(taken: Takeover, seat: Seat): void {
    const { chat, lease, next, job, runId } = taken
    const { options, onAttempt } = this.#settings
    const request = requestOf(job, chat.id)
    const settings = { overlap: job.waits?.overlap ?? "replace", storedOnly: !!options.storedOnly, respondsEarly: true }
    seat.hold(lease, next)
    const { run, ended } = this.#add({ taken, seat }, (attempt) => new Run(chat, request, { ...settings, attempt }))
    inBackground(ended, options)
    run.start(this.#generate).catch(noop) // The run has reported its error.
    if (!next.cause) return
    const interrupted = interruptedOf(taken.kept)
    const info = { chat: chat.name, answerId: runId, attempt: lease.id.number, cause: next.cause, interrupted }
    new Promise((resolve) => resolve(onAttempt?.(info))).catch((error: unknown) => report(error, options))
  }
}

// Python stores `null` for a missing field.
function requestOf({ body, waits }: Job, id: string): ChatRequest {
  if (!waits) return { id, ...body, messages: [] }
  const { messages, trigger, message_id, seen } = waits.request
  return {
    id,
    ...body,
    messages,
    trigger: trigger ?? undefined,
    messageId: message_id ?? undefined,
    seen: seen ?? undefined,
  }
}
