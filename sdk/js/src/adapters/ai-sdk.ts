// The entry point for the Vercel AI SDK: the interface of chats. The folder chats has their code, and
// docs/design/chat-walks.md its floors. docs/design/chat-format.md describes what they store.
import type { FileUIPart, ToolSet, UIMessage } from "ai"
import { Runner, type RunsControls } from "../chats/attempts/runner.ts"
import type { RunsOptions } from "../chats/attempts/settings.ts"
import { checkCovered, markProtected, reportingWrapper } from "../chats/attempts/protection.ts"
import type { Outcome } from "../chats/format/entries.ts"
import { areTexts } from "../chats/format/fields.ts"
import { partOf, referToFiles } from "../chats/format/file-parts.ts"
import { readableMessage } from "../chats/format/input/readable.ts"
import { type ChatsOptions, checkOptions, checkPollSeconds, type Overlap } from "../chats/format/options.ts"
import type { ChatBody, ChatRequest } from "../chats/format/request.ts"
import { pageBytesOf } from "../chats/format/sizes.ts"
import type { ChatListPage, HistoryPage, Metadata } from "../chats/format/views.ts"
import { generateOf } from "../chats/handler/agent.ts"
import { Server, serverless } from "../chats/handler/hosts.ts"
import { type ChatHandlerOptions, handlerSettingsOf } from "../chats/handler/options.ts"
import { checkRequest, handleOptionsOf, incomingOf, userOf } from "../chats/handler/request.ts"
import { answer, conflictOf, startRun } from "../chats/routes/answering.ts"
import { areMessages } from "../chats/routes/request.ts"
import { resume } from "../chats/routes/resume.ts"
import { ChatScope } from "../chats/routes/scope.ts"
import { handle, type HandleOptions, missingText, serveChat, serveList } from "../chats/routes/serve.ts"
import { runsOf, settleRuns, stop } from "../chats/run/local-runs.ts"
import type { Answer, ModelRun } from "../chats/run/model-call.ts"
import type { Steering } from "../chats/run/steering.ts"
import type { Chat } from "../chats/store/chat.ts"
import {
  addMessages,
  type Branch,
  deleteMessages,
  describe,
  listBranches,
  openBranch,
  type PageOptions,
  readPage,
} from "../chats/store/history.ts"
import type { ListChatsOptions } from "../chats/store/listing.ts"
import { ConflictError, InvalidRequestError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { path } from "../names.ts"
import { guarded, report } from "./shared.ts"
import { warnIfUntested } from "./versions.ts"

export { Mainstem } from "../mainstem.ts"
export { ChatList } from "../chats/browser/chat-list.ts"
export type { ChatListOptions, ChatListState } from "../chats/browser/chat-list.ts"
export type { ListChatsOptions } from "../chats/store/listing.ts"
export type { Prepared, PrepareOptions } from "../chats/run/prepare.ts"
export type { InterruptedCall } from "../chats/format/progress.ts"
export type { AttemptInfo, RunsOptions } from "../chats/attempts/settings.ts"
export type { ChatListPage, ChatState, ListedChat, Metadata, Versions } from "../chats/format/views.ts"
export type { AgentCall, AgentRun } from "../chats/handler/agent.ts"
export type { ChatBody, ChatHandlerOptions, HandleOptions, ModelRun, Outcome }
export type {
  AskOptions,
  FailedAction,
  NewQuestion,
  PageTool,
  PendingAction,
  SharedChatActions,
  SharedChatOptions,
  SharedChatState,
  SharedChatStatus,
  ToolOutput,
} from "../chats/browser/interface.ts"
export { SharedChat } from "../chats/browser/shared-chat.ts"
export type { Answer, Branch, ChatRequest, ChatsOptions, HistoryPage, Overlap, PageOptions, Steering }

/**
 * The function that starts your model. You pass it to `handle`, `answer` or `start`, and it gets three
 * arguments:
 *
 * - `abortSignal` is aborted when someone stops the answer. Pass it to the model.
 * - `messages` has the `UIMessage`s for the model.
 * - `run` describes this answer.
 *
 * It returns the result of `streamText`, or the chunks of a UI message as a stream or a generator.
 *
 * ```ts
 * const generate: GenerateRun = async (abortSignal, messages, run) =>
 *   streamText({ model, abortSignal, messages: await convertToModelMessages(messages) })
 * ```
 *
 * The adapter [selects and repairs the messages](chat-behaviour.md#what-a-model-gets).
 *
 * If a tool has `toModelOutput`, call `convertToModelMessages(messages, { tools })` or
 * [`run.prepare`](#runprepare). Without the tools, later turns get an image from this tool as text.
 *
 * If your server has stored system messages, `streamText` refuses them unless you pass
 * `allowSystemInMessages: true`.
 */
export type GenerateRun<M extends UIMessage = UIMessage, D = unknown> = (
  abortSignal: AbortSignal,
  messages: M[],
  run: ModelRun<M, D>,
) => Answer | Promise<Answer>

/**
 * The result of `createRuns`. Call its `handle`, or pass it to `handle`, `answer` or `start` of chats in place of the
 * function. An answer from a function around it cannot continue on another server.
 */
export type Runs<M extends UIMessage = UIMessage, D = unknown> = GenerateRun<M, D> & RunsControls & RunsRoutes<M, D>

interface RunsRoutes<M extends UIMessage, D> {
  /**
   * Responds to each request of a browser, like [`chats.handle`](#chatshandle). It takes the same options, and
   * also `prefix`.
   */
  handle(this: void, request: Request, options: RunsHandleOptions<M, D>): Promise<Response>
}

interface RunsHandleOptions<M extends UIMessage, D> extends HandleOptions<M, D> {
  /**
   * The folder of the chats that this request can read and change, with a slash at its end. It must be below
   * the `prefix` of the chats that you have passed to `createRuns`. If all your users share
   * their chats, pass the same folder for each of them.
   */
  prefix: string
}

/** The options of `chats.answer` and `chats.start`. */
export interface RequestOptions<D = unknown> {
  /**
   * Replaces the option of the chats for this request.
   *
   * @defaultValue the [`overlap`](#createchats) of the chats.
   */
  overlap?: Overlap | undefined
  /**
   * The value of `run.data`, like [`data`](#data) of `chats.handle`.
   *
   * @defaultValue `undefined`.
   */
  data?: D
}

/** The options of `chats.stop`. */
export interface StopOptions {
  /**
   * Stops only the answer with this ID, so that a delayed stop cannot hit the next answer. The stop also
   * works if it arrives before the request that starts this answer.
   *
   * ```ts
   * await chats.stop(id, { answerId: new URL(request.url).searchParams.get("answer") })
   * ```
   *
   * @defaultValue the answer that is running.
   */
  answerId?: string | null | undefined
}

/** The result of `createChats`. */
export interface Chats {
  /**
   * Responds to each request of `useSharedChat`, `useChatList` and `useChat`. Pass it all
   * requests for `/api/chat` and the paths below it. It calls your function, which this reference calls
   * [`generate`](#the-function-generate), whenever a message needs an answer.
   *
   * ```ts
   * import { convertToModelMessages, streamText } from "ai"
   *
   * export function POST(request: Request) { // also GET, PUT, PATCH and DELETE
   *   return chats.handle(
   *     request,
   *     async (abortSignal, messages) => {
   *       const prompt = await convertToModelMessages(messages)
   *       return streamText({ model, abortSignal, messages: prompt })
   *     },
   *     {
   *       check(body) {
   *         if (body.plan === "free") return new Response("Please upgrade.", { status: 402 })
   *       },
   *     },
   *   )
   * }
   * ```
   *
   * Do not read the body of the request before you call `handle`. Use `check` to look at it.
   *
   * The response begins before `generate` returns. If `generate` throws, the answer therefore fails in the
   * chat, and `onError` gets the error.
   *
   * If `handle` cannot serve a request, it responds with
   * [a status, a reason and a text](chat-routes.md#refusals) that you can show to the user. After a failure
   * of the nodes, `onError` gets the cause.
   */
  handle: <M extends UIMessage = UIMessage, D = unknown>(
    request: Request,
    generate: GenerateRun<M, D>,
    options?: HandleOptions<M, D>,
  ) => Promise<Response>
  /**
   * Starts an answer, and returns the response for `useChat`. The first argument is the body of the request.
   * A wrong body throws an
   * `InvalidRequestError`, whose text suits the user.
   *
   * ```ts
   * const body = await request.json().catch(() => null)
   * const response = await chats.answer(body, generate).catch((error) => {
   *   if (!(error instanceof InvalidRequestError)) throw error
   *   return new Response(error.message, { status: 400 })
   * })
   * ```
   *
   * Unlike `handle`, it waits until `generate` has returned, and throws the error of `generate` to you.
   */
  answer: <M extends UIMessage = UIMessage, D = unknown>(
    chat: ChatRequest<M>,
    generate: GenerateRun<M, D>,
    options?: RequestOptions<D>,
  ) => Promise<Response>
  /**
   * Starts an answer like `chats.answer`, but returns the name of its stream as soon as this stream exists.
   * Use it if no browser waits for a response, or if your clients read the stream themselves.
   */
  start: <M extends UIMessage = UIMessage, D = unknown>(
    chat: ChatRequest<M>,
    generate: GenerateRun<M, D>,
    options?: RequestOptions<D>,
  ) => Promise<string>
  /**
   * Returns a response with the running answer from its start, or with status 204 if no answer is running.
   * Use it in the route that `useChat` calls for its option `resume`.
   */
  resume: (
    chatId: string,
    options?: {
      /**
       * Also returns the last answer if it has already ended. Without it, a browser gets nothing if the answer
       * ends between the loading of the messages and this request.
       *
       * @defaultValue `false`.
       */
      ended?: boolean
      /**
       * The request to which you respond. With it, each stored file in the answer gets a URL at the route of
       * this request, so that the browser can load it. That route must pass such requests to `chats.serve`.
       *
       * @defaultValue none.
       */
      request?: Request
    },
  ) => Promise<Response>
  /**
   * Stops the running answer of a chat, on whichever server it runs, and returns a response with status 204.
   * The signal of the model is aborted, and your `onFinish` gets `isAborted: true`.
   */
  stop: (chatId: string, options?: StopOptions) => Promise<Response>
  /**
   * Responds to the requests for one chat at `/api/chat/ID/stream`: it resumes and stops answers, reports
   * changes, and serves files. `useSharedChat` sends these requests.
   */
  serve: (chatId: string, request: Request) => Promise<Response>
  /** Returns the name of the stream of the last answer, or `undefined` if the chat has none. */
  lastAnswer: (chatId: string) => Promise<string | undefined>
  /**
   * Returns the last turns of a chat. The messages omit an answer that is still running. With
   * [`maxContextBytes`](#createchats), a page can have fewer turns than you ask for.
   */
  history: <M extends UIMessage = UIMessage>(chatId: string, options?: PageOptions) => Promise<HistoryPage<M>>
  /**
   * Returns the other branches of a chat. The branch that the user has left last comes first.
   *
   * This sample reads the branch from before an edit, and switches back to it:
   *
   * ```ts
   * const [branch] = await chats.branches(id)
   * const { messages } = await chats.history(id, { branch: branch.id })
   * await chats.openBranch(id, branch.id)
   * ```
   */
  branches: <M extends UIMessage = UIMessage>(
    chatId: string,
    options?: {
      /**
       * The most branches to return.
       *
       * @defaultValue `25`.
       */
      limit?: number
    },
  ) => Promise<Branch<M>[]>
  /**
   * Makes another branch the current one, in all tabs. It takes an ID from `chats.branches` or from
   * `versions`. While an answer is running, it throws a `ConflictError`.
   */
  openBranch: (chatId: string, branchId: string) => Promise<void>
  /**
   * Adds messages to the end of a chat, and starts no model. Use it for a note of your application, or to
   * import a chat from a database. It skips messages that are already among the last ones, so you can repeat
   * a call that has failed.
   *
   * ```ts
   * await chats.addMessages(id, [
   *   { id: "note-1", role: "assistant", parts: [{ type: "text", text: "Welcome!" }] },
   * ])
   * ```
   */
  addMessages: (chatId: string, messages: UIMessage[]) => Promise<void>
  /** Hides messages in all branches. Their bytes stay in the chat, and you cannot use their IDs again. */
  deleteMessages: (chatId: string, messageIds: string[]) => Promise<void>
  /**
   * Stores a file in a chat, and returns a part that you can put into a message. If no message refers to the
   * file, it expires, but not before a day has passed.
   *
   * [The guide](guides/attachments.md#use-files-on-the-server) has an example with `readFile` and
   * `inlineFiles`.
   */
  addFile: (chatId: string, file: Blob) => Promise<FileUIPart>
  /**
   * The file parts in the result of `chats.history` have only a reference as their `url`. This method
   * returns the file for such a reference as a `Blob`, or `undefined` if the chat lacks it.
   */
  readFile: (chatId: string, url: string) => Promise<Blob | undefined>
  /**
   * Returns messages with their files as a model gets them, within
   * [`maxContextFileBytes`](#createchats). Use it before you pass a history to a model yourself. It
   * also omits [what no model gets](chat-routes.md#user-message-parts). The messages that
   * `generate` gets already have their files.
   */
  inlineFiles: <M extends UIMessage>(chatId: string, messages: M[]) => Promise<M[]>
  /**
   * Returns the chats below the prefix, the one with the newest message first. Each chat has the
   * [fields of the list](#usechatlist). The call lists all streams of the prefix, so give each user a prefix
   * of their own.
   */
  list: (options?: ListChatsOptions) => Promise<ChatListPage>
  /** Sets the title of a chat, with at most 256 bytes. It throws a `NotFoundError` if the chat has no messages. */
  rename: (chatId: string, title: string) => Promise<void>
  /**
   * Merges values into the metadata of a chat. `null` removes a key. The metadata can have 256 bytes as
   * JSON, and `chats.list` returns it too. The call throws a `NotFoundError` if the chat has no messages.
   *
   * The user of the chat can change all metadata, so do not keep a permission or a price in it.
   *
   * ```ts
   * await chats.setMetadata(id, { pinned: true, folder: null })
   * ```
   */
  setMetadata: (
    chatId: string,
    values: Metadata,
    options?: {
      /**
       * Changes the metadata of this message instead, which can have 1,024 bytes as JSON.
       *
       * @defaultValue none.
       */
      messageId?: string | undefined
    },
  ) => Promise<void>
  /** Responds to the `GET`, `PATCH` and `DELETE` requests of `useChatList` and `ChatList`. */
  serveList: (request: Request) => Promise<Response>
  /** Stops the running answer, deletes all streams of the chat, and returns a response with status 204. */
  delete: (
    chatId: string,
    options?: {
      /**
       * Also [erases](javascript.md#change-and-delete) the folder of the chat, so that its bytes leave all disks.
       *
       * @defaultValue `false`.
       */
      erase?: boolean
      /**
       * A message that is on its way during the deletion, or that a stale tab sends later, creates the chat
       * again. With this option, such messages get status 409 for this time, which is at most seven days.
       *
       * @defaultValue no block.
       */
      blockSeconds?: number | undefined
    },
  ) => Promise<Response>
}

/** The result of `createChatHandler`. Call it with each request for `/api/chat` and the paths below it. */
export interface ChatHandler<R extends Request = Request, A extends unknown[] = []> {
  (request: R, ...more: A): Promise<Response>
  /**
   * Makes this server continue the runs of others, like [`runs.start`](#the-runs). The first request does
   * so too, but a new server may wait long for one. It does nothing during `next build`, or with `serverless`.
   */
  start: () => Promise<void>
  /**
   * Does what a signal does, but lets the process live. Use it at the end of a test. You can then create
   * another handler for the same folder.
   */
  handOver: () => Promise<void>
  /** Returns the chats of a user, so that your server can [read and change them](#read-and-change-chats-on-the-server). */
  chatsOf: (user: string) => Chats
  /** The runs of the handler. To start an answer on your server, pass them to `chats.start`, with `data: { user }`. */
  readonly runs: Runs
}

// A bundler can put several copies of the package into one process. Their objects know each other by these keys, and
// exchange only public values, so that one copy has all the code of a run.
const settingsKey = /* @__PURE__ */ Symbol.for("mainstem.settingsOfChats")
const answersKey = /* @__PURE__ */ Symbol.for("mainstem.answersOfRuns")

type Settings = [Mainstem, ChatsOptions]
type Answers = ReturnType<typeof answersOf>
interface Linked {
  [settingsKey]?: Settings
  /** Returns nothing if `given` only stands for the runs, as a proxy does. */
  [answersKey]?: (given: unknown, settings: Settings, chats: Chats) => Answers | undefined
}

/**
 * Returns one handler for all requests of a chat. Its defaults are safe for users whom you do not trust, and
 * its answers [survive a deploy](guides/deploys.md). Call it once, at the top level of a module. The call sends
 * no request.
 *
 * ```ts
 * const handler = createChatHandler(mainstem, {
 *   user: (request) => userOf(request),
 *   agent: () => ({ model, instructions: "Be brief." }),
 * })
 * ```
 *
 * At SIGTERM or SIGINT, the handler first [hands over](#the-runs) its runs, and
 * [your listeners get the signal after that](guides/deploys.md#signals-in-javascript).
 *
 * With `NODE_ENV=development`, a reloaded module replaces the handler, but a change of the option `runs` needs
 * a restart.
 *
 * For your own loop or your own routes, use [`createChats`](#createchats) and [`createRuns`](#createruns).
 */
export function createChatHandler<T extends ToolSet = ToolSet, R extends Request = Request, A extends unknown[] = []>(
  mainstem: Mainstem,
  options: ChatHandlerOptions<T, R, A>,
): ChatHandler<R, A> {
  if (typeof mainstem?.writer !== "function") {
    throw new InvalidRequestError("Pass a Mainstem as the first argument of createChatHandler.")
  }
  const settings = handlerSettingsOf(options as unknown as ChatHandlerOptions)
  const generate = generateOf(options.agent)
  const runsWith = (own: GenerateRun) => createRuns(createChats(mainstem, settings.chats), own, settings.runs)
  runsWith(generate) // It checks the other options now, and not in the first request.
  const host = options.serverless
    ? serverless(settings, () => runsWith(generate))
    : new Server(settings, generate, runsWith)
  const chatsOf = (user: string) =>
    createChats(mainstem, { ...settings.chats, prefix: settings.chats.prefix + path`${user}/chats/` })

  async function respond(request: R, more: A): Promise<Response> {
    checkRequest(request, incomingOf(more))
    return host.serve(request, async (runs) => {
      const user = userOf(await options.user(request, ...more))
      if (!user) return new Response("Sign in first.", { status: 401 })
      const own = handleOptionsOf(user, await options.handle?.(user, request))
      // The hand-over can have ended during the login.
      return host.refusalOf?.(request) ?? chatsOf(user).handle(request, runs, own)
    })
  }
  const handler = (request: R, ...more: A) =>
    respond(request, more).catch((error: unknown) => {
      // `getRequestListener` responds with status 500, but logs nothing.
      if (incomingOf(more)) report(error, settings.chats)
      throw error
    })
  const methods = { start: () => host.start(), handOver: () => host.handOver(), chatsOf }
  return Object.defineProperty(Object.assign(handler, methods), "runs", { get: () => host.runs() }) as ChatHandler<R, A>
}

/**
 * Returns runs that another server continues after a crash or a hand-over. `generate` answers in each
 * attempt. Your route calls [`runs.handle`](#the-runs) of the result. The `prefix` of the chats must
 * cover all users, such as `"users/"`: a server continues only the runs below it.
 *
 * `runs.handle` and all later attempts use the client and the options of these chats. The token of this
 * client therefore needs the rights for the chats of all users.
 *
 * You can also pass `runs` to `chats.handle`, `chats.answer` or `chats.start` in place of your function.
 * The first attempt then uses the client and the options of those chats.
 *
 * Do not wrap `runs` in a function of your own, such as `(...args) => runs(...args)`. Such a function
 * answers, but no other server can continue its answers. Put your code into `generate` instead.
 */
export function createRuns<M extends UIMessage = UIMessage, D = unknown>(
  chats: Chats,
  generate: GenerateRun<M, D>,
  options: RunsOptions,
): Runs<M, D> {
  const settings = (chats as Linked | undefined)?.[settingsKey]
  if (!settings || typeof generate !== "function") {
    throw new InvalidRequestError("Pass the result of createChats from this version of the package, and a function.")
  }
  const [mainstem, common] = settings
  const agent = markProtected(generate as unknown as GenerateRun)
  const runner = new Runner(mainstem, common, agent, options)
  const methods: RunsControls & RunsRoutes<M, D> = {
    handle: async (request, more) =>
      createChats(mainstem, { ...common, prefix: more?.prefix }).handle(request, runs, more),
    start: () => runner.start(),
    handOver: (more) => runner.handOver(more),
    handleWake: (request) => runner.handleWake(request),
    idle: () => runner.idle(),
  }
  const called = reportingWrapper(generate as unknown as GenerateRun, common) as unknown as GenerateRun<M, D>
  const runs: Runs<M, D> = Object.assign(called, methods)
  const answersFor: Linked[typeof answersKey] = (given, settings, chats) => {
    if (given !== runs) return undefined
    checkCovered(settings[1].prefix, common.prefix)
    return answersOf(new ChatScope(...settings), chats, agent, runner)
  }
  return Object.defineProperty(runs, answersKey, { value: answersFor })
}

/**
 * Returns the object `chats`, whose methods serve and change all chats in one folder. The call sends no
 * request, so you can make it in each request, with the folder of the signed-in user.
 *
 * ```ts
 * const chats = createChats(mainstem, { prefix: path`users/${user}/chats/` })
 * ```
 *
 * Besides its own options, it has the [options of all adapters](javascript.md#options-of-all-adapters):
 * `ttlSeconds`, `leaseSeconds`, `waitUntil`, `onError` and `storedOnly`.
 */
export function createChats(mainstem: Mainstem, options: ChatsOptions): Chats {
  warnIfUntested("ai")
  const scope = new ChatScope(mainstem, options)
  checkOptions(options)
  checkPollSeconds(options)
  const withHistory = scope.withHistory.bind(scope)

  const chats: Chats = {
    ...answerMethods(scope, () => chats),
    resume: guarded(options, async (chatId, { ended, request } = {}) => resume(scope.chat(chatId), !!ended, request)),
    stop: guarded(options, async (chatId, { answerId } = {}) => {
      await stop(scope.chat(chatId), answerId || undefined)
      return new Response(null, { status: 204 })
    }),
    serve: (chatId, request) => serveChat({ scope, methods: chats }, chatId, request),
    lastAnswer: guarded(options, async (chatId) => {
      const chat = scope.chat(chatId)
      await settleRuns(chat)
      const id = await chat.lastRunId()
      return id && chat.runs.nameOf(id)
    }),
    history: withHistory(history) as Chats["history"],
    branches: withHistory((chat, { limit = 25 }: { limit?: number } = {}) =>
      chat.read((log) => listBranches(chat, log, limit)),
    ) as Chats["branches"],
    openBranch: withHistory((chat, id: string) => chat.change((log) => openBranch(chat, log, id))),
    addMessages: withHistory(async (chat, messages: UIMessage[]) => {
      if (!areMessages(messages) || !messages.every(({ role }) => ["user", "assistant", "system"].includes(role))) {
        throw new InvalidRequestError("The messages are invalid. Pass a list of messages with id, role and parts.")
      }
      await chat.files.check(messages)
      await chat.change((log) => addMessages(chat, log, messages.map(referToFiles)))
    }),
    deleteMessages: withHistory(async (chat, ids: string[]) => {
      if (!areTexts(ids)) throw new InvalidRequestError("Pass a list with the IDs of the messages.")
      await chat.change((log) => deleteMessages(log, ids))
    }),
    ...fileMethods(scope),
    ...listMethods(scope),
    serveList: (request) => serveList({ scope, methods: chats }, request),
    delete: guarded(options, async (chatId, { erase, blockSeconds } = {}) => {
      const chat = scope.chat(chatId)
      for (const run of runsOf(chat)) run.stop({ isDeleted: true })
      await chat.delete(() => stop(chat, undefined), { erase, blockSeconds })
      return new Response(null, { status: 204 })
    }),
  }
  return Object.defineProperty(chats, settingsKey, { value: [mainstem, options] })
}

function answerMethods(scope: ChatScope, chats: () => Chats) {
  const { mainstem, options } = scope
  const answersFor = (generate: object) =>
    (generate as Linked | undefined)?.[answersKey]?.(generate, [mainstem, options], chats()) ??
    answersOf(scope, chats(), generate as GenerateRun)
  return {
    handle: async (request, generate, more) => answersFor(generate).handle(request, more),
    answer: async (chat, generate, more) => answersFor(generate).answer(chat, more),
    start: async (chat, generate, more) => answersFor(generate).start(chat, more),
  } satisfies Partial<Chats>
}

function answersOf(scope: ChatScope, methods: Chats, generate: GenerateRun, attempts?: Runner) {
  const answerer = { generate, attempts }
  return {
    handle<M extends UIMessage>(request: Request, more: HandleOptions<M> = {}) {
      const respond = (request: Request) => handle({ scope, methods }, request, answerer, more)
      return attempts?.serve(request, respond) ?? respond(request)
    },
    answer(chat: ChatRequest, { overlap, data }: RequestOptions = {}) {
      return answer(scope, chat, answerer, { overlap, data })
    },
    async start(chat: ChatRequest, { overlap, data }: RequestOptions = {}) {
      const run = await startRun(scope, chat, answerer, { overlap, data, storedOnly: true })
      const conflict = conflictOf(run)
      if (conflict) throw new ConflictError(conflict)
      return run.name
    },
  }
}

function fileMethods(scope: ChatScope) {
  const { options } = scope
  const filesOfChat = (id: string) => scope.chat(id).files
  return {
    addFile: guarded(options, async (chatId: string, file: Blob) => {
      if (!(file instanceof Blob)) throw new InvalidRequestError("The file is invalid. Pass a File or a Blob.")
      const files = filesOfChat(chatId)
      files.checkSize(file.size)
      return { ...partOf(file), url: await files.add(new Uint8Array(await file.arrayBuffer()), file.type) }
    }),
    readFile: guarded(options, async (chatId: string, url: string) => filesOfChat(chatId).read(url)),
    inlineFiles: guarded(options, async (chatId: string, messages: UIMessage[]) => {
      if (!areMessages(messages)) throw new InvalidRequestError("The messages are invalid. Pass those of history.")
      return (await filesOfChat(chatId).inline(messages)).map((one) => readableMessage(one, options))
    }) as Chats["inlineFiles"],
  }
}

function listMethods(scope: ChatScope) {
  async function change(chatId: string, changes: Parameters<typeof describe>[1]): Promise<void> {
    if (!(await scope.withHistory(describe)(chatId, changes))) throw new NotFoundError(missingText)
  }

  return {
    list: guarded(scope.options, async (more: ListChatsOptions = {}) => scope.listing(more).read()),
    rename: (chatId: string, title: string) => change(chatId, { title }),
    setMetadata: async (chatId: string, metadata: Metadata, more?: { messageId?: string | undefined }) =>
      change(chatId, { metadata, messageId: more?.messageId }),
  }
}

async function history(chat: Chat, options: PageOptions = {}): Promise<HistoryPage> {
  const { page } = await readPage(chat, options, pageBytesOf(chat.options))
  // A resumed response has the earlier part of a continued answer. The model of this answer needs it here.
  const isForModel = runsOf(chat).some(({ id, isStarting }) => isStarting && id === page.answerId)
  if (page.isAnswering && !isForModel && page.messages.at(-1)?.role === "assistant") page.messages.pop()
  return page
}
