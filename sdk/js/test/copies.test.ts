// Next.js bundles the package once for instrumentation.ts, and once for the routes. Both copies share their objects.
import assert from "node:assert/strict"
import { mkdtempSync, rmSync, symlinkSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after, before, describe, it } from "node:test"
import { build } from "esbuild"
import * as own from "../src/index.ts"
import { type Package, type Server, type Site, today, withSite, Worker } from "./public/attempts.ts"
import { message } from "./public/pages.ts"
import { timeout } from "./public/support.ts"

describe("two copies of the package", { concurrency: 4, timeout }, () => {
  const directory = mkdtempSync(join(tmpdir(), "mainstem-copy-"))
  let other: Package & typeof own

  before(async () => {
    const [root, outfile] = [join(import.meta.dirname, ".."), join(directory, "copy.mjs")]
    symlinkSync(join(root, "node_modules"), join(directory, "node_modules"))
    const contents =
      'export * from "./src/index.ts"; export { createChats, createRuns } from "./src/adapters/ai-sdk.ts"'
    const stdin = { contents, resolveDir: root }
    await build({ stdin, outfile, bundle: true, minify: true, format: "esm", packages: "external" })
    other = (await import(outfile)) as typeof other
  })
  after(() => rmSync(directory, { recursive: true, force: true }))

  it("recognise each other's retry delays", () =>
    assert.ok(new other.RetryAfterError(1) instanceof own.RetryAfterError))

  const body = { id: "c", messages: [message("q")] }
  const request = () => new Request("http://localhost/api/chat", { method: "POST", body: JSON.stringify(body) })
  const chatsOf = ({ mainstem, prefix }: Site) => other.createChats(mainstem, { prefix })
  const handle = (_: Site, { chats, runs }: Server) => chats.handle(request(), runs)
  const cases: Record<string, [keyof Package | undefined, (site: Site, server: Server) => Promise<unknown>]> = {
    "handle with other runs": [undefined, (site, { runs }) => chatsOf(site).handle(request(), runs)],
    "answer with other runs": [undefined, (site, { runs }) => chatsOf(site).answer(body, runs)],
    "start with other runs": [undefined, (site, { runs }) => chatsOf(site).start(body, runs)],
    "runs with other chats": ["createRuns", handle],
    "chats with another client": ["Mainstem", handle],
  }
  for (const [name, [foreign, ask]] of Object.entries(cases)) {
    it(
      `hand over an answer of ${name}`,
      withSite(async (site) => {
        const worker = new Worker()
        const gate = worker.at("tool 1")
        const sdk = { ...today, ...(foreign && { [foreign]: other[foreign] }) }
        const first = site.add(worker.generate, {}, {}, sdk)
        const second = await site.start(worker.generate, {}, {}, sdk)
        await ask(site, first)
        await gate.reached
        const left = first.handOver(600)
        gate.open()
        await left
        const { outcomes } = await site.ended()
        assert.deepEqual(
          [outcomes, worker.calls, site.attempts.map(({ cause }) => cause), first.errors, second.errors],
          [undefined, ["c1", "c2"], ["handover"], [], []],
        )
      }),
    )
  }

  it("know the type of each other's errors", () => {
    const typesOf = (sdk: object) =>
      Object.entries(sdk).filter(([name]) => name.endsWith("Error")) as [string, typeof own.MainstemError][]
    const matches = (sdk: object) =>
      typesOf(sdk).map(([, Thrown]) =>
        typesOf(own).flatMap(([name, Type]) => (new Thrown("") instanceof Type ? name : [])),
      )
    const inherited = typesOf(own).map(([, Thrown]) =>
      typesOf(own).flatMap(([name, { prototype }]) =>
        Object.prototype.isPrototypeOf.call(prototype, new Thrown("")) ? name : [],
      ),
    )
    assert.ok(inherited.length > 10)
    assert.deepEqual([matches(other), matches(own)], [inherited, inherited])

    class Missing extends own.NotFoundError {}
    const values: unknown[] = [new Missing(""), new own.NotFoundError(""), new Error(""), null, "text"]
    assert.deepEqual(
      values.map((value) => value instanceof Missing),
      [true, false, false, false, false],
    )
    assert.deepEqual(
      values.map((value) => value instanceof other.NotFoundError),
      [true, true, false, false, false],
    )
  })
})
