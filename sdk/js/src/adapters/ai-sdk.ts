// The entry point for the Vercel AI SDK: the interface of chats. The folder chats has their code, and
// docs/ARCHITECTURE.md its floors. docs/chat-format.md describes what they store.
import type { FileUIPart, UIMessage, UIMessageChunk } from "ai"
import { runnerOf, type RunsControls, type RunsOptions, withRunner } from "../chats/attempts/runner.ts"
import type { Outcome } from "../chats/format/entries.ts"
import { areTexts } from "../chats/format/fields.ts"
import { filesOf, partOf, referToFiles } from "../chats/format/file-parts.ts"
import {
  type ChatsOptions,
  checkOptions,
  checkPollSeconds,
  handleSilenceSeconds,
  needHistory,
  type Overlap,
} from "../chats/format/options.ts"
import { errorTextOf } from "../chats/format/refusals.ts"
import type { ChatBody, ChatRequest } from "../chats/format/request.ts"
import type { ChatListPage, HistoryPage, Metadata } from "../chats/format/views.ts"
import { asksForFile, type CheckFile, serveFile } from "../chats/routes/file-routes.ts"
import { forAsker } from "../chats/routes/joining.ts"
import { missingText, patchChat, patchListed } from "../chats/routes/patches.ts"
import { areMessages, optionsFor, requestOf } from "../chats/routes/request.ts"
import {
  cutAt,
  responseOf,
  responseOfMistake,
  responseOfRun,
  responseOfView,
  withAnswerId,
} from "../chats/routes/responses.ts"
import { follow, resume } from "../chats/routes/resume.ts"
import { handle, type HandleOptions } from "../chats/routes/serve.ts"
import { runsOf, settleRuns, stop } from "../chats/run/local-runs.ts"
import type { Answer, ModelRun, RunningAnswer } from "../chats/run/model-call.ts"
import { Run, type RunOptions } from "../chats/run/run.ts"
import type { Steering } from "../chats/run/steering.ts"
import { Chat } from "../chats/store/chat.ts"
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
import { type ListChatsOptions, Listing } from "../chats/store/listing.ts"
import { ConflictError, InvalidRequestError, NotFoundError } from "../errors.ts"
import type { Mainstem } from "../mainstem.ts"
import { blockedText, guarded, prefixOf } from "./shared.ts"

export { Mainstem } from "../mainstem.ts"
export { ChatList } from "../chats/browser/chat-list.ts"
export type { ChatListOptions, ChatListState } from "../chats/browser/chat-list.ts"
export type { ListChatsOptions } from "../chats/store/listing.ts"
export type { Prepared, PrepareOptions } from "../chats/run/prepare.ts"
export type { InterruptedCall } from "../chats/format/progress.ts"
export type { AttemptInfo, RunsOptions } from "../chats/attempts/runner.ts"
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

/** The result of `createRuns`. Pass it to `handle`, `answer` or `start` in place of the function. */
export type Runs<M extends UIMessage = UIMessage, D = unknown> = GenerateRun<M, D> & RunsControls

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
   * Responds to each request of `useSharedChat` and `useChatList`, with any method. It needs the option `history`. A wrong
   * request and a failure of the store get a status with a text for the user. An error of `generate` ends the answer,
   * and goes to `onError`.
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
  /** Responds to the requests of a page for one chat. Without a query, GET and DELETE are `resume` and `stop`. */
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
   * Returns the chats below the prefix, the one with the last message first. It lists all streams of the prefix, so give
   * each user a prefix.
   */
  list: (options?: ListChatsOptions) => Promise<ChatListPage>
  /** Sets the title of a chat, with at most 256 bytes. It throws a `NotFoundError` if the chat has no messages. */
  rename: (chatId: string, title: string) => Promise<void>
  /**
   * Merges values into the metadata of a chat, or of one of its messages. `null` removes a key. As JSON, a chat can have
   * 256 bytes, and a message 1,024. It throws a `NotFoundError` if the chat has no messages.
   */
  setMetadata: (chatId: string, values: Metadata, options?: { messageId?: string | undefined }) => Promise<void>
  /** Responds to a GET, PATCH or DELETE of `useChatList` or `ChatList`. */
  serveList: (request: Request) => Promise<Response>
  /**
   * Stops the current answer, deletes all streams of the chat, and returns status 204. `blockSeconds` refuses questions
   * for this chat for a time, so that none that is on its way brings the chat back.
   */
  delete: (chatId: string, options?: { erase?: boolean; blockSeconds?: number | undefined }) => Promise<Response>
}

// What `createRuns` needs of the result of `createChats`.
const settingsOfChats = new WeakMap<Chats, [Mainstem, ChatsOptions]>()

/**
 * Returns runs that another server continues after a crash or a hand-over. `generate` answers in each attempt. The later
 * ones use the client and the options of `chats`, so its token needs the rights for the chats of all users.
 */
export function createRuns<M extends UIMessage = UIMessage, D = unknown>(
  chats: Chats,
  generate: GenerateRun<M, D>,
  options: RunsOptions,
): Runs<M, D> {
  const settings = settingsOfChats.get(chats)
  if (!settings || typeof generate !== "function")
    throw new InvalidRequestError("Pass the result of createChats, and a function.")
  needHistory(settings[1])
  return withRunner(...settings, generate as unknown as GenerateRun, options)
}

/** Stores the answers of the Vercel AI SDK, and with the option `history` whole chats. */
export function createChats(mainstem: Mainstem, options: ChatsOptions = {}): Chats {
  checkOptions(options)
  checkPollSeconds(options)
  const prefix = prefixOf(options, "chats/")
  const chatOf = (id: string) => new Chat(mainstem, prefix, id, options)

  /** Returns a method for chats with a history. */
  const withHistory = <A extends unknown[], R>(method: (chat: Chat, ...args: A) => Promise<R>) =>
    guarded(options, async (chatId: string, ...args: A) => {
      needHistory(options)
      const chat = chatOf(chatId)
      await settleRuns(chat)
      return method(chat, ...args)
    })

  const chats: Chats = {
    ...answerMethods(mainstem, prefix, options, () => chats),
    resume: guarded(options, async (chatId, { ended, request } = {}) => resume(chatOf(chatId), !!ended, request)),
    stop: guarded(options, async (chatId, { answerId, answer } = {}) => {
      await stop(chatOf(chatId), answerId || answer || undefined)
      return new Response(null, { status: 204 })
    }),
    async serve(chatId, request) {
      const query = new URL(request.url).searchParams
      if (asksForFile(request) && options.history) return guarded(options, serveFile)(chatOf(chatId), request)
      if (request.method === "DELETE")
        return chats.stop(chatId, { answer: query.get("answer") }).catch(responseOfMistake)
      if (request.method === "PATCH" && options.history)
        return withHistory(patchChat)(chatId, request).catch(responseOfMistake)
      if (request.method !== "GET") return new Response(null, { status: 405, headers: { Allow: "GET, PATCH, DELETE" } })
      if (!["answer", "after", "before"].some((name) => query.has(name)))
        return chats.resume(chatId, { ended: true, request })
      needHistory(options)
      return withHistory(follow)(chatId, request).catch(responseOfMistake)
    },
    lastAnswer: guarded(options, async (chatId) => {
      const chat = chatOf(chatId)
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
    ...fileMethods(chatOf, options),
    ...listMethods(mainstem, prefix, options, () => chats),
    delete: guarded(options, async (chatId, { erase, blockSeconds } = {}) => {
      const chat = chatOf(chatId)
      for (const run of runsOf(chat)) run.stop({ isDeleted: true })
      await chat.delete(() => stop(chat, undefined), { erase, blockSeconds })
      return new Response(null, { status: 204 })
    }),
  }
  settingsOfChats.set(chats, [mainstem, options])
  return chats
}

function answerMethods(mainstem: Mainstem, prefix: string, options: ChatsOptions, chats: () => Chats) {
  async function run<M extends UIMessage, D>(
    chat: string | ChatRequest<M>,
    generate: GenerateRun<M, D>,
    { overlap = options.overlap ?? "replace", data }: RequestOptions = {},
    { storedOnly = !!(options.storedOnly || options.direct), respondsEarly = false }: Partial<RunOptions> = {},
  ) {
    const runs = runnerOf(generate)
    if (runs) needHistory(options)
    const silenceSeconds = options.silenceSeconds ?? (respondsEarly ? handleSilenceSeconds : 0)
    const own = { ...optionsFor(chat, options), silenceSeconds }
    checkOptions({ ...own, overlap })
    const request = requestOf(chat, own)
    const target = new Chat(mainstem, prefix, request.id, own)
    const last = request.messages.at(-1)
    if (last?.role === "user" && filesOf(last).length) await guarded(options, () => target.files.check([last]))()
    const create = (attempt?: RunOptions["attempt"]) =>
      new Run(target, request, { overlap, storedOnly, respondsEarly, attempt, data })
    const run = runs ? runs.begin(data, create) : create()
    await run.start(generate as unknown as GenerateRun)
    return run
  }

  return {
    async handle(request, generate, more = {}) {
      needHistory(options)
      const { serve, serveList } = chats()
      const validate = (body: ChatRequest) => void requestOf(body, optionsFor(body, options))
      const answer = async (body: ChatBody, overlap: Overlap | undefined) => {
        const data =
          typeof more.data === "function" ? await (more.data as (body: ChatBody) => unknown)(body) : more.data
        const started = await run(body, generate as unknown as GenerateRun, { overlap, data }, { respondsEarly: true })
        return responseToQuestion(mainstem, started, options)
      }
      const serveFileOf = (id: string, request: Request, check: CheckFile) =>
        guarded(options, serveFile)(new Chat(mainstem, prefix, id, options), request, check)
      const respond = (request: Request) =>
        handle(request, { validate, answer, serve, serveFile: serveFileOf, serveList }, more)
      return runnerOf(generate)?.serve(request, respond) ?? respond(request)
    },
    answer: async (chat, generate, more) => responseToQuestion(mainstem, await run(chat, generate, more), options),
    async start(chat, generate, more) {
      const started = await run(chat, generate, more, { storedOnly: true })
      const conflict = conflictOf(started)
      if (conflict) throw new ConflictError(conflict)
      return started.name
    },
  } satisfies Partial<Chats>
}

function fileMethods(chatOf: (id: string) => Chat, options: ChatsOptions) {
  const filesOfChat = (id: string) => {
    needHistory(options)
    return chatOf(id).files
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

function listMethods(mainstem: Mainstem, prefix: string, options: ChatsOptions, chats: () => Chats) {
  const listing = (more: ListChatsOptions) => {
    needHistory(options)
    return new Listing(mainstem, prefix, options, more)
  }

  const withChat = <T, R>(method: (chat: Chat, argument: T) => Promise<R>) =>
    guarded(options, async (chatId: string, argument: T) => {
      needHistory(options)
      const chat = new Chat(mainstem, prefix, chatId, options)
      await settleRuns(chat)
      return method(chat, argument)
    })

  async function change(chatId: string, changes: Parameters<typeof describe>[1]): Promise<void> {
    if (!(await withChat(describe)(chatId, changes))) throw new NotFoundError(missingText)
  }

  async function serve(request: Request): Promise<Response> {
    const query = new URL(request.url).searchParams
    const id = query.get("id") ?? ""
    if (request.method === "DELETE") return chats().delete(id)
    if (request.method === "PATCH") return withChat(patchListed)(id, request)
    if (request.method !== "GET") return new Response(null, { status: 405, headers: { Allow: "GET, PATCH, DELETE" } })
    const more = { before: query.get("before"), limit: query.has("limit") ? Number(query.get("limit")) : undefined }
    return responseOfView(await guarded(options, () => listing(more).poll(query, request.signal))())
  }

  return {
    list: guarded(options, async (more: ListChatsOptions = {}) => listing(more).read()),
    rename: (chatId: string, title: string) => change(chatId, { title }),
    setMetadata: async (chatId: string, metadata: Metadata, more?: { messageId?: string | undefined }) =>
      change(chatId, { metadata, messageId: more?.messageId }),
    serveList: async (request: Request) => {
      needHistory(options)
      return serve(request).catch(responseOfMistake)
    },
  }
}

function conflictOf({ refusal }: Run): string | undefined {
  return refusal === "blocked" ? blockedText : errorTextOf(refusal)
}

function responseToQuestion(mainstem: Mainstem, run: Run, options: ChatsOptions): Response {
  const conflict = conflictOf(run)
  if (conflict) return new Response(conflict, { status: 409 })
  const { attempt, request } = run
  const continues = (attempt && request.messages.at(-1)?.role === "assistant") || undefined
  async function* records(signal: AbortSignal) {
    if (attempt) yield { mainstem: "job" } as unknown as UIMessageChunk
    let last: UIMessageChunk | undefined
    for await ([, last] of run.delivery.entries(signal)) yield last
    const errorText = errorTextOf(run.refusal)
    if (errorText && last?.type !== "error") yield { type: "error", errorText } as const
  }
  const response =
    options.storedOnly || options.direct || run.refusal === "repeated"
      ? responseOfRun(mainstem, { stream: run.name, continues }, options)
      : responseOf(attempt ? (signal) => forAsker(records(signal), !!continues) : records, options)
  withAnswerId(response, run.id)
  return attempt ? cutAt(response, (cut) => onAbort(attempt.left, cut), !!(request.mainstem ?? request.seen)) : response
}

async function history(chat: Chat, options: PageOptions = {}): Promise<HistoryPage> {
  const { page } = await readPage(chat, options)
  // A resumed response has the earlier part of a continued answer. The model of this answer needs it here.
  const isForModel = runsOf(chat).some(({ id, isStarting }) => isStarting && id === page.answerId)
  if (page.isAnswering && !isForModel && page.messages.at(-1)?.role === "assistant") page.messages.pop()
  return page
}

// Calls a function when a signal is aborted. The result cancels this.
function onAbort(signal: AbortSignal, listener: () => void): () => void {
  if (signal.aborted) listener()
  signal.addEventListener("abort", listener)
  return () => signal.removeEventListener("abort", listener)
}
