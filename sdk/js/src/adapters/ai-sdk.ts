// The entry point for the Vercel AI SDK: the interface of chats. The folder chats has their code, and
// docs/ARCHITECTURE.md its floors. docs/chat-format.md describes what they store.
import type { FileUIPart, UIMessage } from "ai"
import { Runner, type RunsControls } from "../chats/attempts/runner.ts"
import type { RunsOptions } from "../chats/attempts/settings.ts"
import { checkPrefix, markProtected, reportingOldRuns, reportingWrapper } from "../chats/attempts/protection.ts"
import type { Outcome } from "../chats/format/entries.ts"
import { areTexts } from "../chats/format/fields.ts"
import { partOf, referToFiles } from "../chats/format/file-parts.ts"
import {
  type ChatsOptions,
  checkOptions,
  checkPollSeconds,
  needHistory,
  type Overlap,
} from "../chats/format/options.ts"
import type { ChatBody, ChatRequest } from "../chats/format/request.ts"
import type { ChatListPage, HistoryPage, Metadata } from "../chats/format/views.ts"
import { answer, conflictOf, startRun } from "../chats/routes/answering.ts"
import { areMessages } from "../chats/routes/request.ts"
import { resume } from "../chats/routes/resume.ts"
import { ChatScope } from "../chats/routes/scope.ts"
import { handle, type HandleOptions, missingText, serveChat, serveList } from "../chats/routes/serve.ts"
import { runsOf, settleRuns, stop } from "../chats/run/local-runs.ts"
import type { Answer, ModelRun, RunningAnswer } from "../chats/run/model-call.ts"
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
import { guarded } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"
export { ChatList } from "../chats/browser/chat-list.ts"
export type { ChatListOptions, ChatListState } from "../chats/browser/chat-list.ts"
export type { ListChatsOptions } from "../chats/store/listing.ts"
export type { Prepared, PrepareOptions } from "../chats/run/prepare.ts"
export type { InterruptedCall } from "../chats/format/progress.ts"
export type { AttemptInfo, RunsOptions } from "../chats/attempts/settings.ts"
export type { ChatListPage, ChatState, ListedChat, Metadata, Versions } from "../chats/format/views.ts"
export { directFetch } from "../chats/routes/responses.ts"
export type { ChatBody, HandleOptions, ModelRun, Outcome }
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
export { type FollowOptions, SharedChatTransport, type SharedState } from "../chats/browser/compat/transport.ts"
export type { Answer, Branch, ChatRequest, ChatsOptions, HistoryPage, Overlap, PageOptions, RunningAnswer, Steering }

/** Starts the model. The signal is aborted when a client stops the answer. */
export type Generate = (abortSignal: AbortSignal) => Answer | Promise<Answer>

/**
 * A `Generate` that also takes the messages for the model. Each interrupted tool call has an error as its result, and
 * each approval that a later message has passed over is denied. Earlier steps with only reasoning are omitted.
 */
export type GenerateFrom<M extends UIMessage = UIMessage> = (
  abortSignal: AbortSignal,
  messages: M[],
) => Answer | Promise<Answer>

/** A `GenerateFrom` that also takes its answer. */
export type GenerateAnswer<M extends UIMessage = UIMessage> = (
  abortSignal: AbortSignal,
  messages: M[],
  answer: RunningAnswer,
) => Answer | Promise<Answer>

/** A `GenerateAnswer` that also uses the body of the request, or the older messages. */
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
  /** Like `handle` of the chats, with their client and their options, but for the chats below `prefix`. */
  handle(this: void, request: Request, options: RunsHandleOptions<M, D>): Promise<Response>
}

interface RunsHandleOptions<M extends UIMessage, D> extends HandleOptions<M, D> {
  /** The folder of the chats that this request can use, such as path`users/${user}/chats/`. It has no default. */
  prefix: string
}

export interface RequestOptions<D = unknown> {
  /** Replaces the option `overlap` for this request. */
  overlap?: Overlap | undefined
  /** The value of `run.data`, such as the user. With `createRuns`, it is stored as JSON of at most 16 KiB. */
  data?: D
}

export interface StopOptions {
  /** The run to stop. Its request need not have arrived. Default: the current one. */
  answerId?: string | null | undefined
  /** The earlier name of `answerId`. */
  answer?: string | null | undefined
}

export interface Chats {
  /**
   * Responds to each request of `useSharedChat` and `useChatList`, with any method. It needs the option `history`. A
   * wrong request and a failure of the store get a status with a text for the user. An error of `generate` ends the
   * answer, and goes to `onError`.
   */
  handle: <M extends UIMessage = UIMessage, D = unknown>(
    request: Request,
    generate: GenerateRun<M, D>,
    options?: HandleOptions<M, D>,
  ) => Promise<Response>
  /**
   * Starts an answer, and returns the response for `useChat`. `chat` is the body of the request. Without the option
   * `history`, the ID of the chat is sufficient.
   */
  answer: <M extends UIMessage = UIMessage, D = unknown>(
    chat: string | ChatRequest<M>,
    generate: GenerateRun<M, D>,
    options?: RequestOptions<D>,
  ) => Promise<Response>
  /** Like `answer`, but returns the name of the stream of the answer, when this stream exists. */
  start: <M extends UIMessage = UIMessage, D = unknown>(
    chat: string | ChatRequest<M>,
    generate: GenerateRun<M, D>,
    options?: RequestOptions<D>,
  ) => Promise<string>
  /**
   * Returns the current answer from its start, or status 204. With `ended`, also one that has ended. With `request`, a
   * stored file gets a URL at the route of this request, which `serve` must respond to.
   */
  resume: (chatId: string, options?: { ended?: boolean; request?: Request }) => Promise<Response>
  /** Stops the answer with an ID, or else the current one, on whichever server it runs. It returns status 204. */
  stop: (chatId: string, options?: StopOptions) => Promise<Response>
  /** Responds to the requests of a tab for one chat. Without a query, GET and DELETE are `resume` and `stop`. */
  serve: (chatId: string, request: Request) => Promise<Response>
  /** Returns the name of the stream of the last answer. */
  lastAnswer: (chatId: string) => Promise<string | undefined>
  /** Returns the last messages of a chat, or those before an earlier page. It needs the option `history`. */
  history: <M extends UIMessage = UIMessage>(chatId: string, options?: PageOptions) => Promise<HistoryPage<M>>
  /** Returns the other branches of a chat, the one that was left last first. The default of `limit` is 25. */
  branches: <M extends UIMessage = UIMessage>(chatId: string, options?: { limit?: number }) => Promise<Branch<M>[]>
  /** Makes another branch the current one. It also takes an ID from `versions`. */
  openBranch: (chatId: string, branchId: string) => Promise<void>
  /** Adds messages to the end of a chat, or imports a whole chat. It starts no model. */
  addMessages: (chatId: string, messages: UIMessage[]) => Promise<void>
  /** Hides messages in all branches. Their bytes stay until the chat is deleted. */
  deleteMessages: (chatId: string, messageIds: string[]) => Promise<void>
  /** Stores a file in a chat, and returns the part for a message. Without such a message, the file expires. */
  addFile: (chatId: string, file: Blob) => Promise<FileUIPart>
  /** Returns the file that the `url` of a part refers to, or `undefined` if the chat lacks it. */
  readFile: (chatId: string, url: string) => Promise<Blob | undefined>
  /** Returns messages of the history with their files as data URLs, within the limits for a model. */
  inlineFiles: <M extends UIMessage>(chatId: string, messages: M[]) => Promise<M[]>
  /**
   * Returns the chats below the prefix, the one with the last message first. It lists all streams of the prefix, so
   * give each user a prefix.
   */
  list: (options?: ListChatsOptions) => Promise<ChatListPage>
  /** Sets the title of a chat, with at most 256 bytes. It throws a `NotFoundError` if the chat has no messages. */
  rename: (chatId: string, title: string) => Promise<void>
  /**
   * Merges values into the metadata of a chat, or of one of its messages. `null` removes a key. As JSON, a chat can
   * have 256 bytes, and a message 1,024. It throws a `NotFoundError` if the chat has no messages.
   */
  setMetadata: (chatId: string, values: Metadata, options?: { messageId?: string | undefined }) => Promise<void>
  /** Responds to a GET, PATCH or DELETE of `useChatList` or `ChatList`. */
  serveList: (request: Request) => Promise<Response>
  /**
   * Stops the current answer, deletes all streams of the chat, and returns status 204. `blockSeconds` refuses user
   * messages for this chat for a time, so that none that is on its way brings the chat back.
   */
  delete: (chatId: string, options?: { erase?: boolean; blockSeconds?: number | undefined }) => Promise<Response>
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
 * Returns runs that another server continues after a crash or a hand-over. `generate` answers in each attempt. The
 * later ones use the client and the options of `chats`, so its token needs the rights for the chats of all users.
 */
export function createRuns<M extends UIMessage = UIMessage, D = unknown>(
  chats: Chats,
  generate: GenerateRun<M, D>,
  options: RunsOptions<"lost" | "handover" | "retry"> & { modelRetrySeconds: number },
): Runs<M, D>
/** Without `modelRetrySeconds`, no attempt has the cause "retry". */
export function createRuns<M extends UIMessage = UIMessage, D = unknown>(
  chats: Chats,
  generate: GenerateRun<M, D>,
  options: RunsOptions,
): Runs<M, D>
export function createRuns<M extends UIMessage = UIMessage, D = unknown>(
  chats: Chats,
  generate: GenerateRun<M, D>,
  options: RunsOptions<never>,
): Runs<M, D> {
  const settings = (chats as Linked | undefined)?.[settingsKey]
  if (!settings || typeof generate !== "function") {
    throw new InvalidRequestError("Pass the result of createChats from this version of the package, and a function.")
  }
  const [mainstem, common] = settings
  needHistory(common)
  const agent = markProtected(generate as unknown as GenerateRun)
  const runner = new Runner(mainstem, common, agent, options)
  const methods: RunsControls & RunsRoutes<M, D> = {
    handle: async (request, more) =>
      createChats(mainstem, { ...common, prefix: checkPrefix(more?.prefix) }).handle(request, runs, more),
    start: () => runner.start(),
    handOver: (more) => runner.handOver(more),
    handleWake: (request) => runner.handleWake(request),
    idle: () => runner.idle(),
  }
  const called = reportingWrapper(generate as unknown as GenerateRun, common) as unknown as GenerateRun<M, D>
  const runs: Runs<M, D> = Object.assign(called, methods)
  const answersFor: Linked[typeof answersKey] = (given, settings, chats) =>
    given === runs ? answersOf(new ChatScope(...settings), chats, agent, runner) : undefined
  return Object.defineProperty(runs, answersKey, { value: answersFor })
}

/** Stores the answers of the Vercel AI SDK, and with the option `history` whole chats. */
export function createChats(mainstem: Mainstem, options: ChatsOptions = {}): Chats {
  checkOptions(options)
  checkPollSeconds(options)
  const scope = new ChatScope(mainstem, options)
  const withHistory = scope.withHistory.bind(scope)

  const chats: Chats = {
    ...answerMethods(scope, () => chats),
    resume: guarded(options, async (chatId, { ended, request } = {}) => resume(scope.chat(chatId), !!ended, request)),
    stop: guarded(options, async (chatId, { answerId, answer } = {}) => {
      await stop(scope.chat(chatId), answerId || answer || undefined)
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
    answersOf(scope, chats(), reportingOldRuns(generate as GenerateRun, options))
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
      needHistory(scope.options)
      const respond = (request: Request) => handle({ scope, methods }, request, answerer, more)
      return attempts?.serve(request, respond) ?? respond(request)
    },
    answer(chat: string | ChatRequest, { overlap, data }: RequestOptions = {}) {
      return answer(scope, chat, answerer, { overlap, data })
    },
    async start(chat: string | ChatRequest, { overlap, data }: RequestOptions = {}) {
      const run = await startRun(scope, chat, answerer, { overlap, data, storedOnly: true, isOwn: true })
      const conflict = conflictOf(run)
      if (conflict) throw new ConflictError(conflict)
      return run.name
    },
  }
}

function fileMethods(scope: ChatScope) {
  const { options } = scope
  const filesOfChat = (id: string) => {
    needHistory(options)
    return scope.chat(id).files
  }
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
      return filesOfChat(chatId).inline(messages)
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
  const { page } = await readPage(chat, options, chat.options.maxContextBytes ?? Infinity)
  // A resumed response has the earlier part of a continued answer. The model of this answer needs it here.
  const isForModel = runsOf(chat).some(({ id, isStarting }) => isStarting && id === page.answerId)
  if (page.isAnswering && !isForModel && page.messages.at(-1)?.role === "assistant") page.messages.pop()
  return page
}
