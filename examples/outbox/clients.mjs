import { Mainstem } from "@mainstem/sdk"
import pg from "pg"

const url = (process.env.DS_URL ?? "http://127.0.0.1:4437").split(",")
export const mainstem = new Mainstem({ url, token: process.env.DS_TOKEN })

export const db = new pg.Pool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true })
db.on("error", console.error) // The pool replaces a connection that PostgreSQL has closed.
