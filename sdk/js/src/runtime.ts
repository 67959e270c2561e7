// Tells the runtimes apart.
const runtime = globalThis as Partial<Pick<typeof globalThis, "process" | "navigator">>

/** Cloudflare Workers end all work of an incoming request with its response. */
export const isWorker = (): boolean => runtime.navigator?.userAgent === "Cloudflare-Workers"

/** Reports whether the runtime has no CORS, and lets one call work for another, like Node.js, Deno and Bun. */
export const isServer = (): boolean => !!runtime.process?.versions?.node && !isWorker()
