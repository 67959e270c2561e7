// Where the runs of `createChatHandler` live: in a server, or in one invocation of a serverless function.
import { inBackground, report } from "../../adapters/shared.ts"
import { InvalidRequestError } from "../../errors.ts"
import { canonicalName } from "../../names.ts"
import type { RunsControls } from "../attempts/runner.ts"
import { refuse } from "../routes/errors.ts"
import { asksForFile } from "../routes/file-routes.ts"
import type { Generate } from "../run/model-call.ts"
import type { HandlerSettings } from "./options.ts"
import { delaySignals } from "./signals.ts"

export interface Host<R extends RunsControls> {
  runs: () => R
  start: () => Promise<void>
  handOver: () => Promise<void>
  serve: (request: Request, respond: (runs: R) => Promise<Response>) => Promise<Response>
  /** Returns the response to a request that the host no longer serves. */
  refusalOf?: (request: Request) => Response | undefined
}

/** The runs of one folder and prefix. All bundles of a process share them, and all versions of a reloaded module. */
interface Shared<R> {
  runs: R
  /** It belongs to the handler that serves the requests, or else to the first one. */
  generate: Generate
  isServed: boolean
  hasLeft: boolean
  handOver: () => Promise<void>
}

const sharedKey = /* @__PURE__ */ Symbol.for("mainstem.runsOfHandlers")

interface Globals {
  [sharedKey]?: Map<string, Shared<unknown>>
  process?: { env?: Record<string, string | undefined>; emit?: unknown }
  navigator?: { userAgent?: string }
}

const globals = globalThis as Globals

/** A process that keeps running. It has no effect before its first use, so a build or a script can import it. */
export class Server<R extends RunsControls> implements Host<R> {
  readonly #settings: HandlerSettings
  readonly #generate: Generate
  readonly #create: (generate: Generate) => R
  #shared: Shared<R> | undefined
  #hasServed = false
  #startLater!: () => void

  constructor(settings: HandlerSettings, generate: Generate, create: (generate: Generate) => R) {
    this.#settings = settings
    this.#generate = generate
    this.#create = create
    this.#awaitRequest()
  }

  runs(): R {
    return this.#join().runs
  }

  async start(): Promise<void> {
    if (globals.process?.env?.NEXT_PHASE !== "phase-production-build") await this.runs().start()
  }

  async handOver(): Promise<void> {
    const shared = this.#join()
    await shared.handOver()
    for (const [key, other] of globals[sharedKey]!) if (other === shared) globals[sharedKey]!.delete(key)
  }

  async serve(request: Request, respond: (runs: R) => Promise<Response>): Promise<Response> {
    const shared = this.#join()
    this.#claim(shared)
    if (!shared.hasLeft) this.#startLater()
    return this.refusalOf(request) ?? respond(shared.runs)
  }

  // A tab polls without end, so its connection would keep the host from draining.
  refusalOf(request: Request): Response | undefined {
    if (!this.#join().hasLeft || request.method !== "GET" || asksForFile(request)) return undefined
    return refuse("UNAVAILABLE", "The server is stopping. Try again.", { Connection: "close" })
  }

  // The start keeps the async context of the constructor. In that of a request, the runs of all users would see its login.
  #awaitRequest(): void {
    new Promise<void>((resolve) => (this.#startLater = resolve))
      .then(() => this.start())
      .catch((error: unknown) => {
        report(error, this.#settings.chats)
        this.#awaitRequest()
      })
  }

  // With two functions for one folder, a run would continue with the tools of another agent, or of another user.
  #claim(shared: Shared<R>): void {
    const isReload = !this.#hasServed && globals.process?.env?.NODE_ENV === "development"
    if (shared.isServed && shared.generate !== this.#generate && !isReload) {
      throw new InvalidRequestError(
        `Two handlers serve the runs in ${this.#settings.runs.folder}. Call createChatHandler outside of your route, ` +
          "and give each further handler its own chats.prefix or runs.folder. If you reload modules, set NODE_ENV=development.",
      )
    }
    this.#hasServed = true
    shared.isServed = true
    shared.generate = this.#generate
  }

  #join(): Shared<R> {
    if (this.#shared) return this.#shared
    const { runs: options, chats, graceSeconds } = this.#settings
    checkProcess()
    globals[sharedKey] ??= handedOverAtSignals()
    const all = globals[sharedKey]
    // Two prefixes overlap if one begins with the other.
    const own = `${canonicalName(options.folder)} ${canonicalName(chats.prefix)}`
    const key = [...all.keys()].find((other) => other.startsWith(own) || own.startsWith(other)) ?? own
    const shared: Shared<R> = (all.get(key) as Shared<R> | undefined) ?? {
      runs: this.#create((...args) => shared.generate(...args)),
      generate: this.#generate,
      isServed: false,
      hasLeft: false,
      async handOver(): Promise<void> {
        await shared.runs.handOver({ graceSeconds })
        shared.hasLeft = true
      },
    }
    all.set(key, shared)
    this.#shared = shared
    return shared
  }
}

/** Returns a host whose invocations have their own runs, because each has its own time limit. */
export function serverless<R extends RunsControls>(settings: HandlerSettings, runs: () => R): Host<R> {
  const { chats, graceSeconds, leaveSeconds } = settings
  async function serve(request: Request, respond: (runs: R) => Promise<Response>): Promise<Response> {
    const own = runs()
    const timer = setTimeout(() => void own.handOver({ graceSeconds }), leaveSeconds! * 1000)
    try {
      // The signature takes the place of a login.
      return await (request.headers.has("Webhook-Signature") ? own.handleWake(request) : respond(own))
    } finally {
      inBackground(
        own.idle().then(() => clearTimeout(timer)),
        chats,
      )
    }
  }
  return { runs, serve, start: () => Promise.resolve(), handOver: () => Promise.resolve() }
}

function handedOverAtSignals(): Map<string, Shared<unknown>> {
  const all = new Map<string, Shared<unknown>>()
  delaySignals(async () => {
    // The loop also reaches the runs of a route that is loaded during the hand-over.
    for (let due; (due = [...all.values()].filter(({ hasLeft }) => !hasLeft)).length;)
      await Promise.all(due.map((shared) => shared.handOver()))
  })
  return all
}

// Such a platform freezes a process between requests, so an answer would end with its tab.
function checkProcess(): void {
  const { process, navigator } = globals
  const isFunction = process?.env?.VERCEL_REGION || process?.env?.AWS_LAMBDA_FUNCTION_NAME
  if (!isFunction && navigator?.userAgent !== "Cloudflare-Workers" && typeof process?.emit === "function") return
  throw new InvalidRequestError("This platform is serverless. Pass the option serverless to createChatHandler.")
}
