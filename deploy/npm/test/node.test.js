// @ts-check
// TestMakeRelease runs these tests against the installed packages.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { it } from "node:test"
import { startNode } from "@mainstem/server"

const scratch = mkdtempSync(join(tmpdir(), "scratch-"))
const temporary = (process.env.TMPDIR = mkdtempSync(join(tmpdir(), "temporary files-")))

/** @type {(url: string, method?: string, token?: string) => Promise<number>} */
async function status(url, method = "GET", token) {
  return (await globalThis.fetch(url, { method, headers: token ? { Authorization: `Bearer ${token}` } : {} })).status
}

it("starts separate nodes that leave nothing", async () => {
  const [a, b] = await Promise.all([startNode(), startNode()])
  assert.equal(await status(`${a.url}/v1/stream/a`, "PUT"), 201)
  assert.equal(await status(`${b.url}/v1/stream/a`), 404)
  assert.equal(await status(`${a.url}/v1/cluster/config`, "GET", a.adminToken), 200)
  assert.equal(await status(`${a.url}/v1/cluster/config`, "GET", b.adminToken), 401)
  await Promise.all([a.stop(), a.stop(), b[Symbol.asyncDispose]()])
  assert.deepEqual(readdirSync(temporary), [])
  await assert.rejects(status(a.url))
})

it("stops a forgotten node at the exit", async () => {
  const script = 'console.log((await (await import("@mainstem/server")).startNode()).url)'
  const url = execFileSync(process.execPath, ["--input-type=module", "-e", script], { encoding: "utf8" }).trim()
  assert.match(url, /^http:/)
  assert.deepEqual(readdirSync(temporary), [])
  await assert.rejects(status(url))
})

it("configures a node only by its options", async () => {
  mkdirSync(join(scratch, "config"))
  writeFileSync(join(scratch, "config/default.toml"), "of_another_program = true")
  process.chdir(scratch)
  process.env.DS_OF_ANOTHER_PROGRAM = "1"
  const node = await startNode({ flags: ["--max-streams", "1"], env: { DS_HTTP__STREAM_BASE_PATH: "/s" } })
  assert.equal(await status(`${node.url}/s/a`, "PUT"), 201)
  assert.equal(await status(`${node.url}/s/b`, "PUT"), 413)
  await node.stop()
})

it("names the cause of a failed start", async () => {
  await assert.rejects(startNode({ flags: ["--no-such-flag"] }), { name: "StartError", message: /--no-such-flag/ })
  const pipe = join(scratch, "pipe")
  execFileSync("mkfifo", [pipe])
  await assert.rejects(startNode({ flags: ["--config", pipe], timeoutSeconds: 0.05 }), /raise timeoutSeconds/)
  assert.deepEqual(readdirSync(temporary), [])
})
