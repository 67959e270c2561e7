// Verifies the webhook of a subscription.
import { fromBase64 } from "./base64.ts"
import type { Connection } from "./connection.ts"
import { InvalidRequestError, MainstemError, shareWithCopies } from "./errors.ts"
import { sleep } from "./streams.ts"
import { backoffMs, times } from "./times.ts"

/** The webhook signature is missing, invalid or expired. Respond with status 401. */
export class WebhookError extends MainstemError {
  override name = "WebhookError"
}
shareWithCopies({ WebhookError })

/** A request, or its `Webhook-Signature` header and raw body. */
export type WebhookRequest = Request | { signature: string | null | undefined; body: string | Uint8Array }

/** The body of a [webhook](guides/webhooks.md). */
export interface Wake {
  /** The ID of the subscription. */
  subscription_id: string
  /** The ID of this wake. */
  wake_id: string
  /** Increases with each new wake. */
  generation: number
  /** The streams of the subscription, with their offsets. */
  streams: {
    path: string
    link_type: string
    acked_offset: string
    tail_offset: string
    has_pending: boolean
    closed?: boolean
  }[]
  /** The URL for acknowledging offsets. */
  callback_url: string
  /** The token for `callback_url`. */
  callback_token: string
}

type Key = JsonWebKey & { kid: string }

const signatureAgeSecondsMax = 300

export class WebhookVerifier {
  readonly #connection: Connection
  // A promise would work only for one incoming request in Cloudflare Workers.
  #keys: Key[] = []
  #loadedAt = 0
  #loadingSince = 0

  constructor(connection: Connection) {
    this.#connection = connection
  }

  async verify(request: WebhookRequest): Promise<Wake> {
    if ("headers" in request && typeof request.headers.get !== "function") {
      throw new InvalidRequestError("The request is not one of fetch. Pass { signature, body } with the unparsed body.")
    }
    const header = "headers" in request ? request.headers.get("Webhook-Signature") : request.signature
    const [, seconds, kid, signature] = /^t=(\d+),kid=([^,]+),ed25519=([\w-]{86})$/.exec(header ?? "") ?? []
    if (!seconds || !signature) {
      throw new WebhookError("The request has no valid header Webhook-Signature. Check that proxies pass it on.")
    }
    if (Math.abs(Date.now() / 1000 - Number(seconds)) > signatureAgeSecondsMax) {
      throw new WebhookError("The time of the webhook differs by more than five minutes. Check the clocks.")
    }
    const hasKid = (key: Key) => key.kid === kid
    // An unknown key causes at most one request in a beat, because anyone can send one.
    const jwk =
      (await this.#list(signatureAgeSecondsMax * 1000)).find(hasKid) ?? (await this.#list(times.beatMs)).find(hasKid)
    if (!jwk) throw new WebhookError("The cluster does not have the key of the webhook. Check that url is its sender.")

    const body = "headers" in request ? await request.arrayBuffer() : request.body
    const raw = new Blob([body as BlobPart])
    const key = await crypto.subtle.importKey("raw", fromBase64(jwk.x ?? ""), "Ed25519", false, ["verify"])
    const signed = await new Blob([`${seconds}.`, raw]).arrayBuffer()
    if (!(await crypto.subtle.verify("Ed25519", key, fromBase64(signature), signed))) {
      throw new WebhookError("The signature does not match the body. Pass the body as it arrived, before parsing it.")
    }
    return JSON.parse(await raw.text()) as Wake
  }

  async #list(ageMsMax: number): Promise<Key[]> {
    const isOld = () => Date.now() - this.#loadedAt > ageMsMax
    while (isOld() && Date.now() - this.#loadingSince < times.beatMs) await sleep(backoffMs(0))
    if (isOld()) {
      this.#loadingSince = Date.now()
      this.#keys = (await this.#connection.json<{ keys: Key[] }>(`${this.#connection.basePath}__ds/jwks.json`)).keys
      this.#loadedAt = Date.now()
    }
    return this.#keys
  }
}
