import assert from "node:assert/strict"
import { it } from "node:test"
import { elect, stopOrPrevent } from "../src/adapters/shared.ts"
import { connect } from "./public/cluster.ts"
import { timeout, unique } from "./public/support.ts"

it("a blocked folder refuses an election, and accepts a stop", { timeout }, async () => {
  const [mainstem, folder] = [connect(), `${unique()}/é/`]
  await mainstem.deletePrefix(folder, { erase: true, blockSeconds: 600 })
  await assert.rejects(elect(mainstem, `${folder}a`, 1, {}), { name: "ConflictError", reason: "FOLDER_BLOCKED" })
  await stopOrPrevent(mainstem, `${folder}a`, {})
})
