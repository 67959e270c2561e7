// Checks the rights of the token when a server starts. An outage must not keep an application from starting.
import { isOutage, lacksRoom, report } from "../../adapters/shared.ts"
import { AuthenticationError, isBlocked, PermissionError, UnavailableError, WrongUrlError } from "../../errors.ts"
import { sleep, within } from "../../streams.ts"
import { times } from "../../times.ts"
import { Chat } from "../store/chat.ts"
import { pauseMs } from "./backlog.ts"
import type { Settings } from "./settings.ts"

/** Throws for a wrong setting or a missing right. Without a result soon, it goes on in the background until `signal`. */
export async function checkAtStart(settings: Settings, signal: AbortSignal): Promise<void> {
  const first = check(settings)
  let cause: unknown
  try {
    if (await within(times.patienceMs, first)) return await first
  } catch (error) {
    if (!mayPass(error)) throw error
    cause = error
  }
  const text = "The nodes take no writes, so this server cannot continue runs yet. It keeps trying."
  report(new UnavailableError(`${text} Check url, and run mainstem doctor.`, { cause }), settings.options)
  void repeat(first, settings, signal)
}

/** Returns the error with the rights that runs need, if it is a refusal of the token. */
export function withRights(error: unknown, streams: string): unknown {
  if (!(error instanceof PermissionError || error instanceof AuthenticationError)) return error
  const text = `Runs need the scopes read, append, create and delete for ${streams}. ${error.message}`
  const { status, reason } = error
  return new (error.constructor as typeof PermissionError)(text, { status, reason, cause: error })
}

async function repeat(first: Promise<void>, settings: Settings, signal: AbortSignal): Promise<void> {
  for (let failures = 0; !failures || !signal.aborted; await sleep(pauseMs(failures++), signal)) {
    try {
      return await (failures ? check(settings) : first)
    } catch (error) {
      if (!mayPass(error)) return report(error, settings.options)
    }
  }
}

async function check({ leases, options }: Settings): Promise<void> {
  const { mainstem, folder } = leases
  let streams = folder
  try {
    await leases.check()
    streams = options.prefix
    await mainstem.info(new Chat(mainstem, options.prefix, crypto.randomUUID(), options).logName)
  } catch (error) {
    throw withRights(error, `${streams}**`)
  }
}

function mayPass(error: unknown): boolean {
  if (error instanceof WrongUrlError && isOfTls(error.cause)) return false
  return isOutage(error) || lacksRoom(error) || isBlocked(error)
}

// Node.js has the code of OpenSSL in the cause of its error, and Bun in the error itself.
function isOfTls(error: unknown): boolean {
  const { code, cause } = (error ?? {}) as { code?: unknown; cause?: { code?: unknown } }
  return /^ERR_SSL_|CERT|^UNABLE_TO_VERIFY_/.test(String(cause?.code ?? code))
}
