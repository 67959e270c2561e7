// Signs the tokens that a backend gives to its browsers.
import { fromBase64, toBase64Url } from "./base64.ts"
import { InvalidRequestError } from "./errors.ts"
import { noop } from "./streams.ts"

export type Scope = "read" | "append" | "create" | "delete" | "subscribe"

export interface TokenOptions {
  /** A private key in PEM (PKCS #8): P-256, Ed25519 or RSA. The nodes have its public key in `auth.jwt.key_path`. */
  privateKey: string
  /** Names or patterns, in which `*` is one segment and `**` any number. Insert the IDs of users with `path`. */
  streams: string | string[]
  /** Default: `["read"]`. A stop button needs `append`. */
  scopes?: Scope[]
  /** Default: 900. */
  expiresInSeconds?: number
  /** The user, for the log of the nodes. */
  subject?: string
  /** The values of `auth.jwt.issuer` and `auth.jwt.audience`, if the nodes have these settings. */
  issuer?: string
  audience?: string
  /** The `kid` of the key, if the nodes have a key set. */
  keyId?: string
}

const algorithms = {
  ES256: { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" },
  EdDSA: { name: "Ed25519" },
  RS256: { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
}

/** Returns a JWT with which a browser can use some streams for a limited time. */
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
