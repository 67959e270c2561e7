// The token of a user reads nothing that `prepareStep` gives only to the model. The next server still gets all of it.
import assert from "node:assert/strict"
import { describe, it } from "node:test"
import { createToken } from "../../src/index.ts"
import { withSite } from "./attempts.ts"
import { connect, privateKey } from "./cluster.ts"
import { Clerk, secret, streamsWith } from "./hidden-notes.ts"
import { all, timeout } from "./support.ts"

const tokenOf = (streams: string[], scopes: ("read" | "append" | "create" | "delete")[] = ["read"]) =>
  createToken({ privateKey, subject: "ada", streams, scopes })
const note = { role: "user", content: secret } as const

describe("the notes of steps", { concurrency: 4, timeout }, () => {
  const cases: Record<string, Partial<Clerk>> = {
    instructions: {},
    messages: { settings: (messages) => ({ messages: [note, ...messages] }) },
    "a source that the browser does not get": { settings: () => ({}), source: secret },
    "a result that JSON omits": { settings: () => ({}), output: new Map([[1, secret]]) },
    "a result that the application replaces": { settings: () => ({}), output: [new Date(), secret], isRedacted: true },
  }
  for (const [name, fields] of Object.entries(cases)) {
    it(
      `keep ${name} from the user, but not from the next server`,
      withSite(async (site) => {
        const clerk = Object.assign(new Clerk(), fields)
        const user = connect({ token: await tokenOf([`${site.prefix}**`]) })
        const id = await clerk.crashOn(site, site.add(clerk.generate))
        assert.deepEqual(await streamsWith(user, site.prefix, secret), [])
        assert.deepEqual(await streamsWith(user, site.prefix, '"c3"'), [`c/answers/${id}`])
        assert.deepEqual(await streamsWith(site.mainstem, site.prefix, secret), [`c/notes/__ds-backend.${id}`])
        assert.deepEqual(
          (await site.chats.list()).chats.map(({ id }) => id),
          ["c"],
        )
        const second = await site.start(clerk.generate)
        assert.equal((await site.ended()).outcomes, undefined)
        await second.runs.idle()
        assert.deepEqual([clerk.hasSecret, clerk.asked, second.errors], [true, [0, 1, 2, 0, 3], []])
        assert.deepEqual(await streamsWith(site.mainstem, site.prefix, secret), [])
      }),
    )
  }

  it(
    "take no request if they have nothing to hide",
    withSite(async (site) => {
      const clerk = new Clerk()
      clerk.output = { at: new Date() }
      clerk.settings = (messages) => ({ messages: [messages[0]!, ...messages], toolChoice: "auto" })
      const requests: string[] = []
      site.connection.fetch = (url, init) => (requests.push(url as string), fetch(url, init))
      await clerk.crashOn(site, site.add(clerk.generate))
      const second = await site.start(clerk.generate)
      await site.ended()
      await second.runs.idle()
      assert.deepEqual([clerk.asked, requests.filter((one) => one.includes("__ds-backend"))], [[0, 1, 2, 0, 3], []])
    }),
  )

  it(
    "are made again if their stream is lost",
    withSite(async (site) => {
      const clerk = new Clerk()
      const id = await clerk.crashOn(site, site.add(clerk.generate))
      await site.mainstem.delete(`${site.prefix}c/notes/__ds-backend.${id}`)
      await site.start(clerk.generate)
      assert.equal((await site.ended()).outcomes, undefined)
      assert.deepEqual([clerk.hasSecret, clerk.asked], [true, [0, 1, 2, 0, 1, 3]])
    }),
  )

  it(
    "end with an erase of their chat",
    withSite(async (site) => {
      const clerk = new Clerk()
      await clerk.crashOn(site, site.add(clerk.generate))
      await site.chats.delete(site.id, { erase: true })
      assert.deepEqual(await streamsWith(site.mainstem, site.prefix, ""), [])
    }),
  )

  it(
    "are not stored, with a report, if the server has the token of a user",
    withSite(async (site) => {
      const clerk = new Clerk()
      site.connection.token = await tokenOf(
        [`${site.prefix}**`, `${site.folder}**`],
        ["read", "append", "create", "delete"],
      )
      const first = site.add(clerk.generate)
      await clerk.crashOn(site, first)
      assert.match(first.errors.join(), /auth\.jwt\.backend_subjects/)
      const stored = await all(site.mainstem.messages((await site.chats.lastAnswer(site.id))!, { live: false }))
      assert.doesNotMatch(JSON.stringify(stored), /secret/i)
      await site.start(clerk.generate)
      assert.equal((await site.ended()).outcomes, undefined)
      assert.deepEqual([clerk.hasSecret, clerk.asked], [true, [0, 1, 2, 0, 1, 3]])
    }),
  )
})
