import { ConflictError, ignore, NotFoundError } from "./errors.ts"
import { escapeName } from "./names.ts"
import { encode, headersOf, Producer, type WriteOptions } from "./producer.ts"
import { infoOf, Reader, type StreamInfo } from "./reader.ts"
import { type Wake, WebhookVerifier, type WebhookRequest } from "./webhooks.ts"
import { leaseHeaders, type LeaseOptions, Writer } from "./writer.ts"

export interface CreateOptions {
  /** The server deletes the stream after this time without a read or write. By default, the rules of the server apply. */
  ttlSeconds?: number | undefined
  /** Further headers of the PUT, such as `Stream-Retention-Age`. */
  headers?: Record<string, string>
}

export interface AppendOptions extends WriteOptions {
  /** Creates the stream if it does not exist. */
  create?: boolean | CreateOptions
}

/** Reads, writes and deletes JSON streams. It is the client for servers. Create one and share it. */
export class Mainstem extends Reader {
  // Only streams with appends in flight have a producer. All producers have one ID, because a stream stores each ID,
  // and each has a higher epoch than the previous one, so it can begin at sequence number 0.
  readonly #producers = new Map<string, Producer>()
  #producerId: string | undefined
  #epoch = 0
  readonly #webhooks = new WebhookVerifier(this.connection)

  /** Creates a stream. It also succeeds if an open stream with this configuration exists. */
  async create(name: string, { ttlSeconds, headers }: CreateOptions = {}): Promise<StreamInfo> {
    const all: Record<string, string> = { "Content-Type": "application/json", ...headers }
    if (ttlSeconds !== undefined) all["Stream-TTL"] = `${ttlSeconds}`
    return infoOf(await this.connection.stream(name, { method: "PUT", headers: all }))
  }

  /** Creates a stream with a lease, and returns its writer. */
  async writer<T = unknown>(name: string, options: CreateOptions & LeaseOptions = {}): Promise<Writer<T>> {
    await this.create(name, { ...options, headers: { ...leaseHeaders(options), ...options.headers } })
    return new Writer(this.connection, name, options)
  }

  /**
   * Appends a message exactly once, and returns its number. Concurrent calls for one stream keep their order and share
   * requests. If one fails, those that wait behind it fail too.
   */
  append(name: string, message: unknown, options?: AppendOptions): Promise<number | undefined> {
    return this.appendAll(name, [message], options)
  }

  /** Appends all messages or none, and returns the number of the first one. */
  async appendAll(name: string, messages: unknown[], options: AppendOptions = {}): Promise<number | undefined> {
    if (!messages.length) return undefined
    const texts = messages.map(encode)
    // Two spellings of one name must share the producer, or its epochs would fence each other.
    const key = escapeName(name).split("/").map(unescape).map(encodeURIComponent).join("/")
    let producer = this.#producers.get(key)
    if (!producer) {
      const settings = options.create === true ? {} : options.create
      producer = new Producer(this.connection, name, {
        id: (this.#producerId ??= crypto.randomUUID()),
        epoch: this.#epoch++,
        create: settings ? () => this.create(name, settings).catch(ignore(ConflictError)) : undefined,
        onIdle: () => this.#producers.delete(key),
      })
      this.#producers.set(key, producer)
    }
    return producer.add(texts, headersOf(options))
  }

  /** Deletes a stream. It also succeeds if the stream does not exist. */
  async delete(name: string): Promise<void> {
    const path = this.connection.basePath + escapeName(name)
    await this.connection.request(path, { method: "DELETE" }).catch(ignore(NotFoundError))
  }

  /**
   * Returns the wake in a request if this cluster has signed it in the last five minutes. Otherwise it throws a
   * `WebhookError`. A wake can arrive more than once, so ignore a `generation` that you have processed.
   */
  verifyWebhook(request: WebhookRequest): Promise<Wake> {
    return this.#webhooks.verify(request)
  }
}

// Decodes each escape to one character, also if the bytes are not UTF-8.
function unescape(segment: string): string {
  return segment.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))
}
