// The entry point for browsers, which only read.
export type { ConnectionOptions } from "./connection.ts"
export {
  AuthenticationError,
  ClosedError,
  ConflictError,
  GoneError,
  InvalidRequestError,
  MainstemError,
  NotFoundError,
  PermissionError,
  TokenExpiredError,
  UnavailableError,
  WriterFailedError,
  WrongUrlError,
} from "./errors.ts"
export type { Labels } from "./labels.ts"
export type { CloseReason, StreamMetadata } from "./reader.ts"
export { path } from "./names.ts"
export { Reader } from "./reader.ts"
export type {
  Batch,
  Folder,
  FollowOptions,
  ListOptions,
  Page,
  Position,
  ReadOptions,
  StreamEntry,
  StreamInfo,
} from "./reader.ts"
