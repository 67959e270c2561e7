// Chooses the node for each request.
import { urlRemedy, WrongUrlError } from "./errors.ts"

/** Chooses the node for each request: the same one until it fails, and then the next. */
export class Failover {
  readonly nodes: string[]
  /** The index of the node that gets the next request. */
  current = 0
  // For each node, the time at which a request has last found it silent.
  readonly #silentAt: number[] = []

  constructor(urls: string | URL | readonly (string | URL)[], basePath: string) {
    // An empty list gets the error of a missing URL.
    const [first, ...others] = [urls].flat()
    this.nodes = [first!, ...others].map((url) => addressOf(url, basePath))
  }

  /** Gives up a node, unless another request has already done so. */
  leave(node: number): void {
    if (this.current === node) this.current = (node + 1) % this.nodes.length
  }

  /** Gives up a node that has sent nothing for too long. */
  leaveSilent(node: number): void {
    this.#silentAt[node] = Date.now()
    this.leave(node)
  }

  /** Reports whether a request should leave its node, because another one has found it silent since `heardAt`. */
  isAbandoned(node: number, heardAt: number, isLive: boolean): boolean {
    // With one address, a new connection can reach another node behind a load balancer.
    return this.#silentAt[node]! > heardAt && (isLive || this.current !== node)
  }
}

function addressOf(text: string | URL, basePath: string): string {
  const url = URL.canParse(text) && new URL(text)
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
    throw new WrongUrlError(`url is not an HTTP URL, or has a password or a query. ${urlRemedy}`)
  }
  const folder = url.pathname.replace(/\/*$/, "/")
  return url.origin + folder.slice(0, folder.endsWith(basePath) ? -basePath.length : -1)
}
