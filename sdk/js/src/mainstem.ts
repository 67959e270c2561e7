// The client for servers: it creates, appends to and deletes streams.
import type { ConnectionOptions } from "./connection.ts"
import { batchConsumerOf, consume, consumerOf, webhook } from "./consumer/consume.ts"
import type { MessageHandler, MessageInfo } from "./consumer/handler.ts"
import {
  type BatchOptions,
  batchOptions,
  type ConsumeOptions,
  consumeOptions,
  type WebhookOptions,
  webhookOptions,
} from "./consumer/options.ts"
import { ConflictError, ignore, ignoreExisting, InvalidRequestError, NotFoundError } from "./errors.ts"
import { checkedHeaders, contentTypeOf } from "./headers.ts"
import { labelHeaders, type Labels } from "./labels.ts"
import { escapeId } from "./message-ids.ts"
import { canonicalName, escapeName } from "./names.ts"
import { checkOptionNames, type OptionNames } from "./option-names.ts"
import { bodyOf, isJson, isTextOrBytes, jsonType } from "./payload.ts"
import { encode, encodeAll, headersOf, Producer, type WriteOptions } from "./producer.ts"
import { type Abortable, infoOf, listPath, noRules, Reader, type StreamInfo } from "./reader.ts"
import type { Reply } from "./replies.ts"
import { Sharing } from "./sharing.ts"
import { sleep, within } from "./streams.ts"
import { times, writeTimes } from "./times.ts"
import { type Wake, type WebhookRequest, WebhookVerifier } from "./webhooks.ts"
import { type CreateOptions, leaseHeaders, type LeaseOptions, Writer } from "./writer.ts"

/** The options of `mainstem.append`. */
export interface AppendOptions extends WriteOptions {
  /**
   * Creates the stream if it does not exist. Pass `true`, or the options of `mainstem.create`. With `false`,
   * an append to a missing stream throws a `NotFoundError`, even if a rule with `create_on_append` matches
   * its name. [Creating the stream](http-api.md#create-on-append) needs no extra request, unless these options include
   * `labels` or `headers`.
   *
   * @defaultValue only a [rule](guides/rules.md) creates the stream.
   */
  create?: boolean | CreateOptions
  /**
   * A [message ID](http-api.md#message-ids) of up to 1,024 bytes. Streams remember IDs for up to seven days. A
   * duplicate stores nothing and returns `undefined` instead of an index, so any process can safely retry the call.
   * In `appendAll`, the ID covers all messages.
   *
   * ```ts
   * const index = await mainstem.append(streamName, "Shipped", { id: "order-17-shipped" })
   * if (index === undefined) console.log("The stream already had this message.")
   * ```
   *
   * A compacted stream has no indexes, so a call with a new ID returns -1.
   *
   * @defaultValue none.
   */
  id?: string | undefined
  /**
   * The content type, for a non-JSON stream. The message is then a string or a `Uint8Array`, and is stored unchanged.
   * `create` uses this type too.
   *
   * ```ts
   * await mainstem.append("logs/7", "done\n", { contentType: "text/plain", create: true })
   * ```
   *
   * @defaultValue `"application/json"`.
   */
  contentType?: string | undefined
  /**
   * Extra headers for this call's `POST`, such as a [condition](http-api.md#conditions) or `Stream-Seq`. If the
   * condition fails, this call throws a `ConflictError`, but the calls that are queued behind it continue.
   *
   * ```ts
   * await mainstem.append(streamName, "Hello", { headers: { "Stream-Seq": "0007" } })
   * ```
   *
   * Your own [producer headers](concepts.md#safe-retries) override the client's. Pass all three.
   *
   * @defaultValue none.
   */
  headers?: Record<string, string>
}

/** The options of `mainstem.deletePrefix`. */
export interface DeleteOptions extends Abortable {
  /**
   * A delete hides the streams at once, but their bytes can stay on the disks and in forks. `erase` also purges them
   * from forks, disks and tiered storage. This runs in the background, so poll [`isErased`](#change-and-delete) for
   * completion.
   *
   * @defaultValue `false`.
   */
  erase?: boolean
  /**
   * Only counts the streams, and deletes nothing.
   *
   * @defaultValue `false`.
   */
  dryRun?: boolean
  /**
   * Without a block, an in-flight request can create a stream after the deletion. With `blockSeconds`, the nodes
   * [refuse new streams](http-api.md#block-a-folder) in the folder for this long, up to seven days. Such a request
   * throws a `ConflictError` with the reason `FOLDER_BLOCKED`.
   *
   * @defaultValue no block.
   */
  blockSeconds?: number | undefined
}

/** The result of `mainstem.deletePrefix`. */
export interface Deletion {
  /** The number of streams. */
  deleted: number
  /** The total size of these streams. */
  sizeBytes: number
  /** The number of streams whose data is shared with forks. Only `erase` removes this data. */
  withForks: number
  /** After an erase, the ID to pass to `isErased`. */
  eraseId: number | undefined
}

const createOptions: OptionNames<CreateOptions> = { contentType: true, ttlSeconds: true, labels: true, headers: true }
const writerOptions: OptionNames<CreateOptions & LeaseOptions> = {
  ...createOptions,
  leaseSeconds: true,
  will: true,
  isQuiet: true,
  attempt: true,
}
const appendOptions: OptionNames<AppendOptions> = {
  create: true,
  id: true,
  contentType: true,
  headers: true,
  labels: true,
  checkpoint: true,
  collect: true,
}
const deleteOptions: OptionNames<DeleteOptions> = { erase: true, dryRun: true, blockSeconds: true, signal: true }

interface DeletionPage {
  deleted: number
  size_bytes: number
  with_forks: number
  erase_id?: number
  blocked_until?: string
  next?: string
}

/** The client for servers. It extends `Reader` with writes and deletes. */
export class Mainstem extends Reader {
  // Only streams with appends in flight have a producer.
  readonly #producers = new Map<string, Producer>()
  // The creations of streams that are on their way, with their names.
  readonly #creations = new Map<Promise<unknown>, string>()
  readonly #webhooks = new WebhookVerifier(this.connection)
  readonly #sharing: Sharing

  constructor(options: ConnectionOptions) {
    super(options)
    this.#sharing = new Sharing(this.connection, options)
  }

  /**
   * Creates a stream, and returns its `offset`, `nextIndex` and `closed`. It is idempotent for an open stream with
   * the same configuration, and throws a `ConflictError` if the existing stream is closed or configured differently.
   */
  async create(name: string, options: CreateOptions = {}): Promise<StreamInfo> {
    checkOptionNames("create", options, createOptions)
    return infoOf(await this.#put(name, options))
  }

  /**
   * Creates a stream with a lease, and returns its writer. If an open stream with this name exists, the
   * writer continues it. It takes the same options as `mainstem.create`, plus `leaseSeconds` and `will`.
   */
  async writer<T = unknown>(name: string, options: CreateOptions & LeaseOptions = {}): Promise<Writer<T>> {
    checkOptionNames("writer", options, writerOptions)
    const response = await this.#put(name, options, leaseHeaders(options, contentTypeOf(options)))
    return new Writer(this.connection, this.#sharing, name, options, response)
  }

  /** @internal Returns the writer of a stream whose PUT has got this response. */
  writerAfter<T = unknown>(put: Response, name: string, options: CreateOptions & LeaseOptions): Writer<T> {
    return new Writer(this.connection, this.#sharing, name, options, put)
  }

  /**
   * Appends one message, and returns its index when it is stored. The client retries after a lost response or a
   * failover, and the message is still stored [exactly once](concepts.md#safe-retries).
   *
   * You can make calls concurrently: each stream's messages are stored in call order. To preserve that order, a failed
   * call also fails the calls that are queued behind it. The exceptions are a false condition, an oversized message and
   * an invalid argument, which fail only their own call.
   */
  append(name: string, message: unknown, options?: AppendOptions): Promise<number | undefined> {
    return this.appendAll(name, [message], options)
  }

  /**
   * Appends several messages atomically: either all of them are stored, or none. It takes the same options as `append`,
   * and returns the first message's index.
   */
  async appendAll(name: string, messages: unknown[], options: AppendOptions = {}): Promise<number | undefined> {
    const settings = options.create === true ? {} : options.create || undefined
    checkOptionNames("append", options, appendOptions)
    checkOptionNames("create", settings ?? {}, createOptions)
    const contentType = contentTypeOf(options, settings ? contentTypeOf(settings) : jsonType)
    // With only a header, other values remain a JSON array, as programs for types such as application/ld+json expect.
    const hasOption = options.contentType ?? settings?.contentType
    const isRaw = messages.every(isTextOrBytes) && !/\+json\b/i.test(contentType)
    const isArray = !hasOption && !isJson(contentType) && !isRaw
    const encoded = encodeAll(isArray ? [bodyOf(messages.map(encode))] : messages, contentType)
    if (!encoded.length) return undefined
    const id = options.id === undefined ? undefined : escapeId(options.id)
    // A rule would create the stream without the settings of `create`.
    const followsRules = options.create === undefined || options.create === true
    const headers = { ...headersOf(options), ...(!followsRules && noRules) }
    const callerHeaders = { ...checkedHeaders(options.headers), "Content-Type": contentType }
    // Two spellings of one name must share the producer, which keeps the calls in order.
    const key = canonicalName(name)
    let producer = this.#producers.get(key)
    if (!producer) {
      producer = new Producer(this.connection, name, {
        sharing: this.#sharing,
        isShared: true,
        onIdle: () => this.#producers.delete(key),
      })
      this.#producers.set(key, producer)
    }
    const create = settings && {
      header: this.#sharing.canCreate ? createHeaderOf(settings) : undefined,
      put: () => this.create(name, { ...settings, contentType }).catch(ignoreExisting),
    }
    return producer.add(encoded, { headers, callerHeaders, create, id, collect: options.collect })
  }

  /**
   * Updates a stream's [labels](http-api.md#labels), even if it is closed. An empty value removes its key. Requires
   * the `append` scope.
   *
   * ```ts
   * await mainstem.setLabels(streamName, { title: "Trip to Bergen", draft: "" })
   * ```
   */
  async setLabels(name: string, labels: Labels): Promise<void> {
    const headers = labelHeaders(labels)
    if (!headers["Stream-Labels"]) return
    await this.connection.stream(name, { method: "PATCH", headers })
  }

  /**
   * [Removes a stream's oldest messages](guides/retention.md#trim), either those `before` an index or offset, or
   * everything `through` the message with a consumer's `key`. Later messages are never removed.
   *
   * In a handler, pass `{ through: key }`, which is safe even if the stream was deleted and recreated. A missing
   * stream is not an error. It needs the `delete` scope.
   */
  async trim(name: string, end: { before: number | string } | { through: string }): Promise<void> {
    const { before, through }: { before?: number | string; through?: string } = { ...end }
    if ((before === undefined) === (through === undefined)) {
      throw new InvalidRequestError("Pass either { before } or { through } to trim.")
    }
    const position = typeof before === "number" ? `index:${before}` : (before ?? `through:${through}`)
    const headers = checkedHeaders({ "Stream-Earliest-Offset": position })
    await this.connection.stream(name, { method: "PATCH", headers }).catch(ignore(NotFoundError))
  }

  /** Deletes one stream. A missing stream is not an error. */
  async delete(
    name: string,
    options: {
      /**
       * The key of the last message that you have handled. If later messages exist, the call keeps them, and only trims
       * the stream through this key. If the stream has been deleted and recreated, the call does not touch it.
       * @defaultValue none.
       */
      key?: string
    } = {},
  ): Promise<void> {
    checkOptionNames("delete", options, { key: true } satisfies OptionNames<typeof options>)
    const { key } = options
    const trim = { "Stream-Earliest-Offset": `through:${key}`, "Stream-Delete-If-Empty": "true" }
    const init = key === undefined ? { method: "DELETE" } : { method: "PATCH", headers: checkedHeaders(trim) }
    await this.connection.request(this.connection.basePath + escapeName(name), init).catch(ignore(NotFoundError))
  }

  /**
   * [Deletes every stream in a folder](http-api.md#delete-a-folder). The prefix must end with a slash. A failed call
   * is safe to retry.
   *
   * ```ts
   * const { deleted, sizeBytes } = await mainstem.deletePrefix(path`users/${user}/`)
   * ```
   *
   * The counts omit streams that were deleted by a request whose response was lost.
   */
  async deletePrefix(prefix: string, options: DeleteOptions = {}): Promise<Deletion> {
    checkOptionNames("deletePrefix", options, deleteOptions)
    if (!options.erase || options.dryRun || options.blockSeconds !== undefined)
      return this.#deletePrefix(prefix, options)
    // An erase without a block catches most late streams, but not all. It waits for the streams that this client is
    // creating, and looks for new streams once more after half a second.
    const creations = [...this.#creations].filter(([, name]) => name.startsWith(escapeName(prefix)))
    await within(times.patienceMs, Promise.allSettled(creations.map(([created]) => created)))
    const first = await this.#deletePrefix(prefix, options)
    await sleep(writeTimes.inFlightMs, options.signal)
    if (!(await this.#deletePrefix(prefix, { ...options, dryRun: true })).deleted) return first
    const second = await this.#deletePrefix(prefix, options)
    return {
      deleted: first.deleted + second.deleted,
      sizeBytes: first.sizeBytes + second.sizeBytes,
      withForks: first.withForks + second.withForks,
      eraseId: second.eraseId ?? first.eraseId,
    }
  }

  async #deletePrefix(prefix: string, { erase, dryRun, blockSeconds, signal }: DeleteOptions): Promise<Deletion> {
    const blocks = blockSeconds !== undefined
    let path = listPath(escapeName(prefix)) + (erase ? "&erase=true" : "") + (dryRun ? "&dry_run=true" : "")
    if (blocks) path += `&block=${encodeURIComponent(blockSeconds)}`
    const total: Deletion = { deleted: 0, sizeBytes: 0, withForks: 0, eraseId: undefined }
    for (let after = ""; ;) {
      const page = await this.connection.json<DeletionPage>(path + after, { method: "DELETE", signal })
      if (blocks && !dryRun && !page.blocked_until) {
        throw new InvalidRequestError(`${prefix} is not blocked. Let the proxy pass the parameter block.`)
      }
      total.deleted += page.deleted
      total.sizeBytes += page.size_bytes
      total.withForks += page.with_forks
      if (!page.next) return { ...total, eraseId: page.erase_id }
      after = `&after=${encodeURIComponent(page.next)}`
    }
  }

  /**
   * Unblocks a folder early, and returns whether it was blocked. Pass the exact prefix that you blocked. The call
   * deletes nothing, and is not allowed with a user token.
   */
  async unblockPrefix(prefix: string): Promise<boolean> {
    const path = `/v1/streams?unblock=${encodeURIComponent(escapeName(prefix))}`
    return (await this.connection.json<{ unblocked: boolean }>(path, { method: "DELETE" })).unblocked
  }

  /**
   * Returns whether the erased bytes are gone from all nodes and tiered storage. Older backups can still contain
   * them.
   *
   * ```ts
   * const { eraseId } = await mainstem.deletePrefix(path`users/${user}/`, { erase: true })
   * if (eraseId !== undefined) console.log(await mainstem.isErased(eraseId))
   * ```
   */
  async isErased(eraseId: number): Promise<boolean> {
    return (await this.connection.json<{ complete: boolean }>(`/v1/streams?erase_id=${eraseId}`)).complete
  }

  /**
   * Calls a handler for every message in the JSON streams that match a pattern, or any pattern of a list.
   * Delivery is at least once, and in order within each stream. It creates the named
   * [subscription](guides/subscriptions.md) if necessary.
   *
   * ```ts
   * await mainstem.consume("mailer", "orders/*", (order, { key }) => show([key, order]))
   * ```
   *
   * [If the handler throws](guides/subscriptions.md#if-the-handler-fails), the message is retried.
   *
   * It runs until `signal` aborts, and survives outages. It throws if the token is rejected, if a proxy refuses the
   * fetch request, if the subscription is deleted, or if it already exists with different patterns, type or `wakeOn`.
   * To change its patterns, run `mainstem subscription set-patterns`.
   */
  async consume<T = unknown>(
    name: string,
    pattern: string | readonly string[],
    handler: MessageHandler<T>,
    options: ConsumeOptions = {},
  ): Promise<void> {
    checkOptionNames("consume", options, consumeOptions)
    await consume(consumerOf(this.connection, name, handler, options), pattern, options)
  }

  /**
   * Works like `consume`, but passes the handler the next messages of one stream in a single call, for example
   * for a bulk insert. It never waits to fill a batch. `infos[i]` describes `messages[i]`, with the same fields
   * as in `consume`. With `streamsPerCall`, a call covers several streams, each in order.
   *
   * ```ts
   * await mainstem.consumeBatches("totals", "orders/*", (orders, infos) => {
   *   show([orders, infos.map(({ key }) => key)])
   * })
   * ```
   *
   * If a call fails, the worker cannot tell which message was at fault. It reports the error to `onError` without
   * `info`, and halves the batch until a single message fails. After a timeout, it goes straight to single messages.
   * Only a single message's failure counts as an attempt, and the worker then retries that message alone. A
   * `RetryAfterError` delays the stream without shrinking the batch.
   *
   * Batch boundaries can change on redelivery, so deduplicate by message.
   */
  async consumeBatches<T = unknown>(
    name: string,
    pattern: string | readonly string[],
    handler: (messages: T[], infos: MessageInfo[]) => unknown,
    options: BatchOptions = {},
  ): Promise<void> {
    checkOptionNames("consumeBatches", options, batchOptions)
    await consume(batchConsumerOf(this.connection, name, handler, options), pattern, options)
  }

  /**
   * Returns a route for the named subscription's [webhook](guides/webhooks.md). The route verifies each request's
   * signature, calls the handler for the pending messages as `consume` does, and then responds. It takes the same
   * argument as `verifyWebhook`.
   *
   * ```ts
   * const POST = mainstem.webhook("mailer", (order, { key }) => show([key, order]))
   * ```
   *
   * Create the route once rather than per request: without `timeoutSeconds`, its requests share one `concurrency`
   * limit. A request that arrives when that limit is reached receives status 503, and Mainstem retries it.
   */
  webhook<T = unknown>(
    name: string,
    handler: MessageHandler<T>,
    options: WebhookOptions = {},
  ): (request: WebhookRequest) => Promise<Response> {
    checkOptionNames("webhook", options, webhookOptions)
    return webhook(consumerOf(this.connection, name, handler, options), this.#webhooks, options)
  }

  /**
   * Checks that your cluster has signed a [webhook](guides/webhooks.md) in the last five
   * minutes, and returns its body, the *wake*. Otherwise it throws a `WebhookError`; respond with status 401.
   *
   * ```ts
   * const wake = await mainstem.verifyWebhook(request)
   * if (wake.subscription_id === "billing") console.log(wake.generation, wake.streams)
   * ```
   *
   * If your framework has no `Request`, pass `{ signature, body }` with the `Webhook-Signature` header and the raw
   * body.
   *
   * All subscriptions share the signing key, so check `subscription_id`. A wake can arrive more than once, so ignore
   * a `generation` that you have already processed.
   */
  verifyWebhook(request: WebhookRequest): Promise<Wake> {
    return this.#webhooks.verify(request)
  }

  #put(name: string, options: CreateOptions, lease?: Record<string, string>): Promise<Reply> {
    const headers: Record<string, string> = {
      ...lease,
      ...checkedHeaders(options.headers),
      ...labelHeaders(options.labels),
      "Content-Type": contentTypeOf(options),
    }
    if (options.ttlSeconds !== undefined) headers["Stream-TTL"] = `${options.ttlSeconds}`
    const created = this.connection.stream(name, { method: "PUT", headers })
    this.#creations.set(created, escapeName(name))
    return created
      .finally(() => this.#creations.delete(created))
      .catch((error: unknown) => {
        const isClosed = error instanceof ConflictError && error.causeCode === "CLOSED"
        if (!isClosed || new Headers(headers).has("Stream-Closed")) throw error
        throw new ConflictError(`${name} exists and is closed. Use a new name, or delete the stream first.`, error)
      })
  }
}

/** Returns the value of `Stream-Create`, unless only a PUT can express the options. */
function createHeaderOf({ ttlSeconds, labels, headers }: CreateOptions): string | undefined {
  if (labels || headers) return undefined
  return ttlSeconds === undefined ? "true" : `ttl=${ttlSeconds}`
}
