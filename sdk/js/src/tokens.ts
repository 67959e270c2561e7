// Signs the tokens that a backend gives to its browsers.
import { fromBase64, toBase64Url } from "./base64.ts"
import { InvalidRequestError } from "./errors.ts"
import { noop } from "./streams.ts"

/** A permission that a token grants. */
export type Scope = "read" | "append" | "append-only" | "create" | "delete" | "subscribe"

/** The options of `createToken`. */
export interface TokenOptions {
  /**
   * A PEM-encoded P-256, Ed25519 or RSA key (PKCS #8), which begins with `-----BEGIN PRIVATE KEY-----`. The nodes
   * need its public key in the setting `auth.jwt.key_path`.
   */
  privateKey: string
  /**
   * The names or patterns of the streams that the token covers. In a pattern, `*` matches one segment of a
   * name, and `**` matches any number of segments. Insert IDs with [`path`](#path).
   *
   * ```ts
   * await createToken({ privateKey, streams: [path`users/${user}/**`, "news/*"] })
   * ```
   */
  streams: string | string[]
  /**
   * What the token permits: `read`, `append`, `append-only`, `create`, `delete` or `subscribe`.
   * A stop button that calls `reader.stop` needs `append`.
   *
   * @defaultValue `["read"]`.
   */
  scopes?: Scope[]
  /**
   * How long the token is valid.
   *
   * @defaultValue `900`.
   */
  expiresInSeconds?: number
  /**
   * The user ID. It appears in server logs, and tokens with the same subject share
   * [per-client limits](limits.md#clients).
   *
   * @defaultValue none.
   */
  subject?: string
  /**
   * The `iss` claim. It must match the server's `auth.jwt.issuer`, if that is set.
   *
   * @defaultValue none.
   */
  issuer?: string
  /**
   * The `aud` claim. It must match the server's `auth.jwt.audience`, if that is set.
   *
   * @defaultValue none.
   */
  audience?: string
  /**
   * The `kid` header. Set it if the server has several keys.
   *
   * @defaultValue none.
   */
  keyId?: string
}

const algorithms = {
  ES256: { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" },
  EdDSA: { name: "Ed25519" },
  RS256: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
}

/** Signs a JWT locally, without contacting the cluster. */
export async function createToken(options: TokenOptions): Promise<string> {
  const { scopes = ["read"], expiresInSeconds = 900, subject: sub, issuer: iss, audience: aud, keyId: kid } = options
  const streams = [options.streams].flat()
  if (!streams.length || !streams.every(Boolean) || !Number.isFinite(expiresInSeconds)) {
    throw new InvalidRequestError('A token needs streams, such as "users/42/**", and a finite expiresInSeconds.')
  }
  const { alg, algorithm, key } = await importKey(options.privateKey)
  const exp = Math.floor(Date.now() / 1000 + expiresInSeconds)
  const text = [
    { alg, typ: "JWT", kid },
    { streams, scopes, exp, sub, iss, aud },
  ]
    .map((part) => toBase64Url(new TextEncoder().encode(JSON.stringify(part))))
    .join(".")
  const signature = await crypto.subtle.sign(algorithm, key, new TextEncoder().encode(text))
  return `${text}.${toBase64Url(new Uint8Array(signature))}`
}

async function importKey(pem: string) {
  // In an environment variable, the line breaks of a key are often written as \n.
  const base64 = /-----BEGIN PRIVATE KEY-----([^-]+)-----END/.exec(pem)?.[1]?.replace(/\\[rn]|\s/g, "") ?? ""
  for (const [alg, algorithm] of Object.entries(algorithms)) {
    const parse = async () => crypto.subtle.importKey("pkcs8", fromBase64(base64), algorithm, false, ["sign"])
    const key = await parse().catch(noop)
    if (key) return { alg, algorithm, key }
  }
  throw new InvalidRequestError(
    'privateKey is not the text of a P-256, Ed25519 or RSA key that begins with "BEGIN PRIVATE KEY". Convert a key ' +
      'with "openssl pkey -in FILE", or create one with "openssl genpkey -algorithm ed25519".',
  )
}
