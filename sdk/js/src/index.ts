// The entry point for servers.
export * from "./browser.ts"
export { LeaseExpiredError } from "./errors.ts"
export type { LabelOptions } from "./labels.ts"
export { type AppendOptions, type DeleteOptions, type Deletion, Mainstem } from "./mainstem.ts"
export type { WriteOptions } from "./producer.ts"
export { createToken, type Scope, type TokenOptions } from "./tokens.ts"
export { type Wake, WebhookError, type WebhookRequest } from "./webhooks.ts"
export type { CloseOptions, CreateOptions, LeaseOptions, Source, Writer } from "./writer.ts"
