// Finds out what a cluster supports.
import type { Connection } from "./connection.ts"
import { escapeName } from "./names.ts"
import { noop } from "./streams.ts"

/** Reports whether the cluster names its extensions, and this one is missing. `name` is that of a stream. */
export async function lacks(connection: Connection, extension: string, name: string, signal?: AbortSignal) {
  const path = connection.basePath + escapeName(name)
  const response = await connection.request(path, { method: "OPTIONS", signal }).catch(noop)
  return response?.headers.get("Stream-Extensions")?.split(", ").includes(extension) === false
}
