// Finds out what a cluster supports.
import type { Connection } from "./connection.ts"
import { MainstemError } from "./errors.ts"
import { escapeName } from "./names.ts"
import { isTemporary } from "./retries.ts"

/**
 * Reports whether the cluster names its extensions, and this one is missing. `name` is that of a stream. It throws
 * during an outage. A proxy that refuses OPTIONS or strips the header hides the extensions, so the result is `false`.
 */
export async function lacks(connection: Connection, extension: string, name: string, signal?: AbortSignal) {
  const path = connection.basePath + escapeName(name)
  const response = await connection.request(path, { method: "OPTIONS", signal }).catch(ignoreRefusal)
  return response?.headers.get("Stream-Extensions")?.split(", ").includes(extension) === false
}

function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof MainstemError) || !error.status || isTemporary(error.status)) throw error
}
