// The JavaScript application. Each part runs its scenario when it is imported.
await import("./consumers.mjs")
await import("./streams.mjs")
await import("./chats.mjs")
process.exit(0)
