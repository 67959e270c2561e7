// Types for the files that begin with @ts-check. docs/http-api.md describes the responses.

/** A stream of a listing, or a folder. */
interface Entry {
  name: string
  folder?: boolean
  content_type?: string
  closed?: boolean
  close_reason?: "request" | "lease_expired"
  close_cause?: "failure" | "expiry" | "unknown"
  labels?: Record<string, string>
  next_offset?: string
  earliest_offset?: string
  lease_seconds?: number
  size_bytes?: number
  created_at?: string
  last_write_at?: string
}

/** The lease stream of an attempt. The stem is its name without the attempt, which is 0 for a reservation. */
interface Lease extends Entry {
  stem: string
  key: string
  attempt: number
}

interface Run {
  name: string
  chat: string
  answerId: string
  createdAt: number
  leases: Lease[]
  /** null if it is missing, and undefined if the caller may not read it */
  stream?: Entry | null
}

interface ListPage {
  streams: Entry[]
  prefixes?: string[]
  next?: string
}

/** An event of a live listing. "lost" means that the connection has failed. */
type FolderEvent =
  | { kind: "listing"; data: ListPage }
  | { kind: "stream"; data: Entry }
  | { kind: "deleted"; data: Entry }
  | { kind: "lost"; data?: undefined }

interface Usage {
  name: string
  streams: number
  size_bytes: number
  last_write_at?: string
  quota?: Quota
}

interface UsagePage {
  usage: Usage
  folders: Usage[]
  next?: string
}

interface Quota {
  max_bytes?: number
  max_streams?: number
  used_bytes: number
  used_streams: number
}

/** The sum of the responses to DELETE of a folder. */
interface Deletion {
  deleted: number
  size_bytes: number
  with_forks: number
  next?: string
  erase_id?: number
}

interface EraseStatus {
  complete: boolean
  tier_complete: boolean
  members: { node_id: string; reachable: boolean; complete: boolean }[]
  holds: string[]
}

/** A subscription with view=lag. */
interface Subscription {
  id: string
  problems?: Problem[]
  failing_streams?: number
  stuck?: Failure[]
  deferred?: Failure[]
  streams: { path: string; acked_offset: string; index?: number }[]
}

/** A part of the server's diagnosis of a subscription. */
interface Problem {
  kind: string
  severity: "notice" | "warning" | "critical"
  text: string
  fix: string
}

interface Failure {
  stream: string
  attempts: number
  crashes?: number
  cause?: "failing" | "workers_died"
  index?: number
  error?: string
  retry_at?: number
  /** The offset or the position of the message. The console adds it, and isDeferred. */
  position?: string
  isDeferred?: boolean
}

/** An element of view=appends. */
interface Append {
  offset: string
  nextOffset: string
  index: number
  messages: number
  bytes: number
  time: string
}

/** A message of a JSON stream, or a slice of another stream. Only a stream with numbers has append. */
interface Message {
  text: string
  bytes?: Uint8Array
  /** The position of a slice in its append, or without numbers, in its response. */
  bytesBefore: number
  number: number
  append?: Append
}

/** A part of a question or an answer. The text of a tool call is its input. */
interface Part {
  kind: "text" | "reasoning" | "tool" | "data"
  text: string
  id?: unknown
  name?: string
  state?: string
  output?: string
}

/** A response with data of a stream. */
interface Chunk {
  headers: Headers
  bytes: Uint8Array
}

interface RequestError extends Error {
  status?: number
  reason?: string
}
