// The object behind `createRuns`. It follows the folder of the leases, and continues the runs of other servers. At
// SIGTERM, the application calls `handOver`, which leaves the own runs to them.
import { inBackground, report } from "../../adapters/shared.ts"
import { AuthenticationError, InvalidRequestError, PermissionError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { escapeName } from "../../names.ts"
import { childOf, noop, sleep, within } from "../../streams.ts"
import { backoffMs, times, writeTimes } from "../../times.ts"
import { WebhookError } from "../../webhooks.ts"
import { type ChatsOptions, handleSilenceSeconds } from "../format/options.ts"
import type { InterruptedCall } from "../format/progress.ts"
import type { Job } from "../format/records.ts"
import type { ChatRequest } from "../format/request.ts"
import { cutAt } from "../routes/responses.ts"
import type { Attempt, FirstAttempts } from "../run/attempt-interface.ts"
import { createRun } from "../run/create.ts"
import type { Generate } from "../run/model-call.ts"
import { Chat } from "../store/chat.ts"
import { LeasedAttempt } from "./attempt.ts"
import { type LeaseId, Leases } from "./leases.ts"
import { takeOver, type Takeover } from "./takeover.ts"

export interface RunsOptions {
  /**
   * The folder of the streams that show a dead server, such as `"runs/chat/"`. Give each function its own, outside the
   * folders of users. The token needs the scopes `read`, `append`, `create` and `delete` there.
   */
  folder: string
  /**
   * A run fails when this many attempts have lost their server, or this many in a row have stored no step. Default: 10.
   */
  maxAttempts?: number
  /** A run is lost if it has no server for this time. Default: 600. */
  deadlineSeconds?: number
  /** Is called when this server begins the second or a later attempt of a run. */
  onAttempt?: (attempt: AttemptInfo) => void
}

export interface AttemptInfo {
  /** The prefix and the escaped ID of the chat. */
  chat: string
  answerId: string
  attempt: number
  /** The lease of the last server has ended, or this server has handed the run over. */
  cause: "lost" | "handover"
  interrupted: InterruptedCall[]
}

export interface RunsControls {
  /** Checks the rights of the token, and from then on continues the runs of other servers. It ends with `handOver`. */
  start: () => Promise<void>
  /**
   * Leaves all runs to other servers, also those of later requests. A running step gets `graceSeconds` (20) to
   * finish. When it returns, the process can exit.
   */
  handOver: (options?: { graceSeconds?: number }) => Promise<void>
  /** Responds to the webhook of a subscription to the folder, for hosts without `start`. The runs go to `waitUntil`. */
  handleWake: (request: Request) => Promise<Response>
  /** Resolves when this object has no run. */
  idle: () => Promise<void>
}

const dataBytesMax = 16 * 1024
const concurrentTakeovers = 4
const deadlineSecondsMax = 86_400

export class Runner implements RunsControls, FirstAttempts {
  readonly #generate: Generate
  readonly #settings: { leases: Leases; options: ChatsOptions; maxAttempts: number; deadline: number } & Pick<
    RunsOptions,
    "onAttempt"
  >
  readonly #attempts = new Map<LeasedAttempt, Promise<void>>()
  readonly #takeovers = new Set<Promise<unknown>>()
  // The closed lease streams of the listing by their name. One of a format that this package leaves alone is not due
  // again.
  readonly #closed = new Map<string, { id: LeaseId; isDue: boolean; failures: number }>()
  #takers = 0
  // Each ends a response after the hand-over. A signal would warn of so many listeners.
  readonly #responses = new Set<() => void>()
  // Is aborted when the hand-over begins.
  readonly #leaving = new AbortController()
  #hasLeft = false
  #graceMs = 0
  #started: Promise<void> | undefined

  constructor(mainstem: Mainstem, options: ChatsOptions, generate: Generate, own: RunsOptions) {
    const { folder, maxAttempts = 10, deadlineSeconds: deadline = 600, onAttempt } = own ?? {}
    if (typeof folder !== "string" || !folder.endsWith("/") || !escapeName(folder)) {
      throw new InvalidRequestError(
        'The option folder is invalid. Pass a name that ends with a slash, such as "runs/chat/".',
      )
    }
    if (!(maxAttempts >= 1))
      throw new InvalidRequestError("The option maxAttempts is invalid. Pass a number of at least 1.")
    const { leaseSeconds = 10 } = options
    if (!(
      leaseSeconds > 0 &&
      Number.isInteger(deadline) &&
      deadline > leaseSeconds &&
      deadline <= deadlineSecondsMax
    )) {
      throw new InvalidRequestError(
        `Runs need 0 < leaseSeconds < deadlineSeconds <= ${deadlineSecondsMax}, in whole seconds.`,
      )
    }
    if (deadline > (options.ttlSeconds || Infinity)) {
      throw new InvalidRequestError(
        "A run would expire before its deadline. Pass a deadlineSeconds of at most ttlSeconds.",
      )
    }
    this.#generate = generate
    this.#settings = { leases: new Leases(mainstem, folder, deadline), options, maxAttempts, deadline, onAttempt }
  }

  start(): Promise<void> {
    const { leases, options } = this.#settings
    const start = async () => {
      try {
        await leases.check().catch((error: unknown) => throwWithRights(error, `${leases.folder}**`))
        // Without a prefix, the requests can have their own ones.
        const chat =
          options.prefix === undefined
            ? undefined
            : new Chat(leases.mainstem, options.prefix, crypto.randomUUID(), options)
        if (chat)
          await leases.mainstem
            .info(chat.logName)
            .catch((error: unknown) => throwWithRights(error, `${options.prefix}**`))
      } catch (error) {
        this.#started = undefined
        throw error
      }
      void this.#follow()
    }
    return (this.#started ??= start())
  }

  async handOver({ graceSeconds = 20 }: { graceSeconds?: number } = {}): Promise<void> {
    if (!(graceSeconds >= 0 && graceSeconds <= deadlineSecondsMax)) {
      throw new InvalidRequestError(`graceSeconds is invalid. Pass a number from 0 to ${deadlineSecondsMax}.`)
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
      const take = async () => {
        for (let id; (id = ids.shift());) if (!(await this.#take(id))) return false
        return true
      }
      const results = await Promise.all(Array.from({ length: concurrentTakeovers }, take))
      if (results.every(Boolean)) return Response.json({ done: true })
    } catch (error) {
      if (error instanceof WebhookError) return new Response(error.message, { status: 401 })
      report(error, options)
    }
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
    const source = { data: text && (JSON.parse(text) as unknown), deadline: this.#settings.deadline }
    return this.#add({ key: crypto.randomUUID().replaceAll("-", ""), number: 1 }, source, create).run
  }

  /** Ends the response to a GET with the hand-over, so that its tab asks another server. */
  async serve(request: Request, respond: (request: Request) => Promise<Response>): Promise<Response> {
    if (request.method !== "GET" || this.#hasLeft) return respond(request)
    const polling = childOf(request.signal)
    const forget = this.#onLeft(() => polling.abort())
    const own = new Request(request.url, { headers: request.headers, signal: polling.signal })
    const response = await respond(own).finally(forget)
    return cutAt(response, (cut) => this.#onLeft(cut), new URL(request.url).searchParams.has("answer"))
  }

  #onLeft(listener: () => void): () => void {
    if (this.#hasLeft) listener()
    else this.#responses.add(listener)
    return () => this.#responses.delete(listener)
  }

  #add<R>(id: LeaseId, source: ConstructorParameters<typeof LeasedAttempt>[2], create: (attempt: Attempt) => R) {
    let onEnd!: () => void
    const ended = new Promise<void>((resolve) => (onEnd = resolve))
    const attempt = new LeasedAttempt(this.#settings.leases, id, source, () => {
      this.#attempts.delete(attempt)
      onEnd()
    })
    const run = create(attempt)
    this.#attempts.set(attempt, ended)
    if (this.#leaving.signal.aborted) attempt.handOver(this.#graceMs)
    return { run, ended }
  }

  async #follow(): Promise<void> {
    const { leases, options } = this.#settings
    const { signal } = this.#leaving
    for (let failures = 0; !signal.aborted; await sleep(pauseMs(failures++), signal)) {
      try {
        for await (const { streams } of leases.mainstem.follow(leases.folder, { shallow: true, signal })) {
          failures = 0
          const closed = new Set(streams.filter(({ closed }) => closed).map(({ name }) => name))
          for (const name of this.#closed.keys()) if (!closed.has(name)) this.#closed.delete(name)
          for (const name of closed) {
            const id = !this.#closed.has(name) && leases.idOf(name)
            if (id) this.#closed.set(name, { id, isDue: true, failures: 0 })
          }
          for (let i = 0; i < concurrentTakeovers; i++) void this.#takeClosed()
        }
      } catch (error) {
        report(error, options)
      }
    }
  }

  async #takeClosed(): Promise<void> {
    const { signal } = this.#leaving
    if (this.#takers === concurrentTakeovers) return
    this.#takers++
    while (!signal.aborted) {
      // With a random order and delay, the servers share the runs, and seldom meet in an election.
      const due = [...this.#closed].filter(([, { isDue }]) => isDue)
      const [name, lease] = due[Math.floor(Math.random() * due.length)] ?? []
      if (!name || !lease) break
      lease.isDue = false
      await sleep((Math.random() * writeTimes.tickMs) / Math.ceil(due.length / concurrentTakeovers), signal)
      if (!this.#closed.has(name) || (await this.#take(lease.id))) continue
      // A run that cannot be taken must not hold up the others.
      void sleep(pauseMs(lease.failures++), signal).then(() => {
        lease.isDue = true
        return this.#takeClosed()
      })
    }
    this.#takers--
  }

  // Returns `false` if the takeover has to be repeated.
  async #take(id: LeaseId): Promise<boolean> {
    if (this.#leaving.signal.aborted) return false
    const work = takeOver(this.#settings, id).then((taken) => taken && this.#continue(taken))
    this.#takeovers.add(work)
    try {
      const { folder } = this.#settings.leases
      const streams = `${folder}** and for all chats. Without them, this server cannot continue a run`
      return await work.then(
        () => true,
        (error: unknown) => throwWithRights(error, streams),
      )
    } catch (error) {
      report(error, this.#settings.options)
      return false
    } finally {
      this.#takeovers.delete(work)
    }
  }

  #continue(taken: Takeover): void {
    const { id, cause, job, runId } = taken
    const { options, onAttempt } = this.#settings
    const { context = "page", overlap = "replace" } = job.waits ?? {}
    const request = requestOf(job, taken.chat.id)
    // The hook names its runs, and asks through `handle`.
    const silenceSeconds = options.silenceSeconds ?? (request.mainstem?.answerId === runId ? handleSilenceSeconds : 0)
    const chat = taken.chat.with({
      context: request.mainstem ? "store" : job.waits ? context : options.context,
      silenceSeconds,
    })
    const settings = { overlap, storedOnly: !!(options.storedOnly || options.direct), respondsEarly: true }
    const source = { data: job.data, deadline: job.deadline, taken }
    const { run, ended } = this.#add(id, source, (attempt) => createRun(chat, request, { ...settings, attempt }))
    inBackground(ended, options)
    run.start(this.#generate).catch(noop) // The run has reported its error.
    const info = {
      chat: chat.name,
      answerId: runId,
      attempt: id.number,
      cause,
      interrupted: run.attempt!.steps.interrupted,
    }
    new Promise((resolve) => resolve(onAttempt?.(info))).catch((error: unknown) => report(error, options))
  }
}

function throwWithRights(error: unknown, streams: string): never {
  if (!(error instanceof PermissionError || error instanceof AuthenticationError)) throw error
  const text = `Runs need the scopes read, append, create and delete for ${streams}. ${error.message}`
  throw new (error.constructor as typeof PermissionError)(text, {
    status: error.status,
    reason: error.reason,
    cause: error,
  })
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

function pauseMs(failures: number): number {
  return Math.min(backoffMs(failures) + failures * times.beatMs, times.silenceMs)
}
