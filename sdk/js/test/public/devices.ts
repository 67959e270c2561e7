// Tabs with the class SharedChat, each with its own network and storage.
import {
  type Chats,
  type GenerateRun,
  type HandleOptions,
  SharedChat,
  type SharedChatOptions,
} from "../../src/adapters/ai-sdk.ts"
import { summary, switchable } from "./pages.ts"
import { until } from "./support.ts"

/** Returns the one handler of an application as a `fetch`. */
export function handlerOf(chats: Chats, generate: GenerateRun, options?: HandleOptions): typeof fetch {
  return (url, init) => chats.handle(new Request(new URL(url as string, "http://localhost"), init), generate, options)
}

/** Returns a `fetch` that records the requests and the text of all responses. */
export function recording(send: typeof fetch) {
  const record = { requests: [] as { url: string; method: string; body: unknown }[], received: "" }
  const recorded: typeof fetch = async (url, init) => {
    record.requests.push({ url: url as string, method: init?.method ?? "GET", body: init?.body })
    const response = await send(url, init)
    const count = new TransformStream<Uint8Array, Uint8Array>({
      transform(bytes, output) {
        record.received += Buffer.from(bytes).toString("latin1")
        output.enqueue(bytes)
      },
    })
    return response.body ? new Response(response.body.pipeThrough(count), response) : response
  }
  return Object.assign(record, { fetch: recorded })
}

/** Returns the storage of a tab. */
export function memory(values = new Map<string, string>()): Pick<Storage, "getItem" | "setItem" | "removeItem"> {
  return {
    getItem: (key) => values.get(key) ?? null,
    setItem: (key, value) => void values.set(key, value),
    removeItem: (key) => void values.delete(key),
  }
}

export class Device {
  chat: SharedChat
  readonly options: SharedChatOptions
  readonly network: ReturnType<typeof switchable>
  /** Gets each request that is no GET, and sends it or not. */
  onWrite: ((send: () => Promise<Response>, init: RequestInit) => Promise<Response>) | undefined
  readonly #storage: Map<string, string>
  readonly #routes: typeof fetch
  #unsubscribe: () => void
  #isClosed = false

  constructor(
    routes: typeof fetch,
    options: Partial<SharedChatOptions> & { id: string },
    storage = new Map<string, string>(),
  ) {
    this.#routes = routes
    this.#storage = storage
    this.network = switchable(routes)
    this.options = {
      user: null,
      ...options,
      storage: memory(storage),
      fetch: (url, init = {}) => {
        if (this.#isClosed) throw new Error("The page is closed.")
        const send = () => this.network.fetch(url, init)
        return init.method && this.onWrite ? this.onWrite(send, init) : send()
      },
    }
    this.chat = new SharedChat(this.options)
    this.#unsubscribe = this.chat.subscribe(() => {})
  }

  get state() {
    return this.chat.state
  }

  get texts(): string[] {
    return summary(this.state.messages)
  }

  get hasSavedActions(): boolean {
    return this.#storage.size > 0
  }

  /** Waits until the tab shows these messages. */
  shows(...want: string[]): Promise<unknown> {
    return this.#until(want, () => true)
  }

  /** Waits until the tab shows these messages, and nothing is going on. */
  rests(...want: string[]): Promise<unknown> {
    return this.#until(want, () => ["ready", "error"].includes(this.state.status) && !this.state.pending.length)
  }

  /** Leaves the chat and opens it again, as a component does. */
  revisit(): void {
    this.#unsubscribe()
    this.chat = new SharedChat(this.options)
    this.#unsubscribe = this.chat.subscribe(() => {})
  }

  /** Ends the page at once, and returns the next one in its tab. */
  reload(): Device {
    const storage = new Map(this.#storage)
    this.close()
    return new Device(this.#routes, this.options, storage)
  }

  close(): void {
    this.#isClosed = true
    this.network.fail()
    this.#unsubscribe()
  }

  #until(want: string[], isMet: () => boolean): Promise<unknown> {
    return until(want.join(), () => isMet() && this.texts.join() === want.join()).catch((cause: unknown) => {
      const { status, error } = this.state
      throw new Error(`The page has ${this.texts.join()} (${status}, ${error?.message}), not ${want.join()}`, { cause })
    })
  }
}

export const loseRequest = (): Promise<Response> => Promise.reject(new TypeError("fetch failed"))

export async function loseResponse(send: () => Promise<Response>): Promise<Response> {
  await (await send()).body?.cancel()
  return loseRequest()
}

/** Lets only the next write of a device meet a fault. */
export function once(device: Device, fault: NonNullable<Device["onWrite"]>): void {
  device.onWrite = (send, init) => {
    device.onWrite = undefined
    return fault(send, init)
  }
}
