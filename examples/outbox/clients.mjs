import { Mainstem } from "@mainstem/sdk"
import pg from "pg"

const url = (process.env.DS_URL ?? "http://127.0.0.1:4437").split(",")
export const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

export const db = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  allowExitOnIdle: true,
  // After a failover, a connection can stay silent for ever.
  connectionTimeoutMillis: 30_000,
  query_timeout: 30_000,
})
db.on("error", console.error) // The pool replaces a connection that PostgreSQL has closed.
