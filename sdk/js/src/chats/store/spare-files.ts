// The files with a framework's own results give way to all other data in a full folder. A chat works without them.
// Only the Python package writes them.
import type { Connection } from "../../connection.ts"
import { ignore, MainstemError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { escapeName } from "../../names.ts"
import type { StreamEntry } from "../../reader.ts"

/** From now on, a write of this client that exceeds a quota first takes the room of spare files. */
export function reclaimSpareFiles(mainstem: Mainstem): void {
  const connection = mainstem["connection"]
  connection.makeRoom ??= async (refusal, body) =>
    !!(await makeRoom(mainstem, connection, refusal, body).catch(ignore(MainstemError)))
}

// Deletes the oldest spare files until a refused write fits. Returns `false` if it cannot fit.
async function makeRoom(mainstem: Mainstem, connection: Connection, refusal: string, body: RequestInit["body"]) {
  const folder = refusal.includes('"QUOTA_EXCEEDED"') && /("the folder .*?\/) has a quota/.exec(refusal)?.[1]
  if (!folder) return false
  const prefix = (JSON.parse(`${folder}"`) as string).slice("the folder ".length)
  const files: StreamEntry[] = []
  for await (const file of mainstem.list(prefix, { labels: { "mainstem-spare": true } })) {
    if (/\/files\/(__ds-backend\.)?[\da-f]{64}$/.test(file.name)) files.push(file)
  }
  if (!files.length) return false
  const path = `/v1/streams?prefix=${encodeURIComponent(escapeName(prefix))}&usage=true&limit=1`
  const { usage } = await connection.json<{ usage: { quota?: { max_bytes?: number; used_bytes: number } } }>(path)
  const size = (await new Response(body).arrayBuffer()).byteLength
  let lack = usage.quota?.max_bytes ? size + usage.quota.used_bytes - usage.quota.max_bytes : 0
  if (lack > files.reduce((sum, file) => sum + file.size_bytes, 0)) return false
  for (const file of files.sort((a, b) => Date.parse(a.created_at) - Date.parse(b.created_at))) {
    await mainstem.delete(file.name)
    if ((lack -= file.size_bytes) <= 0) break
  }
  return true
}
