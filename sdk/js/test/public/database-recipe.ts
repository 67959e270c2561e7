// Tests examples/database/consumer.ts, with the consumers of docs/guides/database.md.
import assert from "node:assert/strict"
import type { TestContext } from "node:test"
import type { UIMessage } from "ai"
import { type Mainstem, type MessageHandler, path } from "../../src/index.ts"
import { connect, startNode } from "./cluster.ts"
import { Device, handlerOf } from "./devices.ts"
import { importRecipe } from "./examples.ts"
import { Agent, answer, approve, message, openServer, routesOf, say, summary } from "./pages.ts"
import { deferred, range, until } from "./support.ts"

interface Recipe {
  createHandler(mainstem: Mainstem, db: Table): MessageHandler
  copyChat(mainstem: Mainstem, db: Table, name: string): Promise<void>
}

/** A table with a primary key. `crashes` lets each new row end its receiver. */
class Table {
  readonly rows = new Map<string, string>()
  readonly charges = new Map<string, string>()
  crashes = false

  /** Runs before each insert. */
  onInsert: (chat: string) => Promise<void> | undefined = () => undefined

  charge(user: string, id: string, tokens: number): void {
    this.charges.set(id, `${user} ${tokens}`)
  }

  hasAny(user: string, chat: string, ids: string[]): boolean {
    assert.ok(ids.length > 0, "SQL has no empty list")
    return ids.some((id) => this.rows.has(`${user} ${chat} ${id}`))
  }

  deleteChat(user: string, chat: string): void {
    for (const key of this.rows.keys()) if (key.startsWith(`${user} ${chat} `)) this.rows.delete(key)
  }

  async insertUnlessPresent(user: string, chat: string, id: string, ...messages: string[]): Promise<void> {
    await this.onInsert(chat)
    if (this.hasAny(user, chat, [id])) return
    this.rows.set(`${user} ${chat} ${id}`, summary(messages.map((text) => JSON.parse(text) as UIMessage)).join(": "))
    if (!this.crashes) return
    this.crashes = false
    throw new Error("crash")
  }
}

export async function testReceiver(
  run: <T>(given: Record<string, unknown>) => Promise<T>,
  t: TestContext,
): Promise<void> {
  const connection = { url: await startNode({}), token: undefined }
  const [db, mainstem] = [new Table(), connect(connection)]
  const recipe = await importRecipe<Recipe>("consumer.ts")
  const copyChat = (name: string) => recipe.copyChat(mainstem, db, name)

  // A user message has the ID of an answer that is already copied, and a chat has an ID that PostgreSQL refuses.
  const odd = openServer({ prefix: "users/odd/chats/" }, connection).chats
  for (const id of ["c", "\0"]) {
    await odd.addMessages(id, [message("q"), message("a", "assistant")])
    await copyChat(path`users/odd/chats/${id}`)
  }
  await odd.addMessages(
    "c",
    range(0, 60).flatMap((i) => [message(`q${i}`), message(`a${i}`, "assistant")]),
  )
  await odd.addMessages("c", [message("a"), message("z", "assistant")])
  await odd.addMessages("c", [message("unanswered"), message("unanswered too")])
  await copyChat("users/odd/chats/c")
  assert.deepEqual([db.rows.size, db.rows.get("odd c z")], [62, "a: z"])

  // The user continues an answer that was cut at the limit of tokens.
  const [cut, goOn] = [{ count: 0 }, deferred()]
  const routes = handlerOf(odd, async function* () {
    if (cut.count++) await goOn.promise
    yield* say(`part${cut.count}`)
    yield { type: "finish", finishReason: cut.count === 1 ? "length" : "stop" }
  })
  const tab = new Device(routes, { id: "cut" })
  t.after(() => tab.close())
  await tab.chat.send({ text: "q" })
  await tab.rests("q", "part1")
  await copyChat("users/odd/chats/cut")
  const continued = tab.chat.continueAnswer()
  await until("the continuation", async () => (await odd.history("cut")).isAnswering)
  await copyChat("users/odd/chats/cut").finally(goOn.resolve)
  await continued
  await tab.rests("q", "part1part2")
  await copyChat("users/odd/chats/cut")
  assert.deepEqual([...db.rows.values()].slice(62), ["q: part1part2"])
  tab.close()
  await mainstem.deletePrefix("users/odd/")
  db.rows.clear()

  let outage = Promise.resolve()
  const handle = recipe.createHandler(mainstem, db)
  const handler: MessageHandler = (...args) => outage.then(() => handle(...args))
  const stop = new AbortController()
  t.after(() => stop.abort())
  const consumers = run({ createHandler: () => handler, db, mainstem, signal: stop.signal })
  const copied = (count: number) => until(`${count} rows`, () => db.rows.size >= count)

  const [user, id, agent] = ["a/ä:@%41", "b/ü+=", new Agent()]
  const prefix = path`users/${user}/chats/`
  const { chats, idle } = openServer({ prefix }, connection)
  const page = agent.open(id, routesOf(chats, agent.generate))
  await page.sendMessage({ text: "fail" }).then(idle)
  await page.sendMessage({ text: "pay" }).then(idle)
  // A wake has the changes of all chats, so this row shows that the receiver has seen the open approval.
  await (await chats.answer({ id: "other", messages: [message("q")] }, answer("a"))).text()
  await copied(1)
  await approve(page).then(idle)
  await copied(2)

  const back = deferred()
  outage = back.promise
  await chats.addMessages(
    id,
    range(0, 30).flatMap((i) => [message(`q${i}`), message(`a${i}`, "assistant")]),
  )
  await chats.addMessages(id, [message("note", "assistant")])
  page.messages = (await chats.history(id)).messages
  await page.sendMessage({ text: "one" }).then(idle)
  await page.sendMessage({ text: "edit", messageId: page.messages.at(-2)!.id }).then(idle)
  db.crashes = true
  back.resolve()
  await copied(34)

  // This server dies after the last token: the log never gets the end.
  const lastToken = deferred()
  const send: typeof fetch = async (url, init) => {
    const isEnd = (url as string).endsWith("/log") && (await new Response(init?.body).text()).includes('"type":"end"')
    return isEnd ? Promise.reject(new TypeError("fetch failed")) : fetch(url, init)
  }
  const dying = openServer({ prefix }, { ...connection, fetch: send, retrySeconds: 0 })
  await dying.chats.start({ id, messages: [message("last")] }, async function* () {
    await lastToken.promise
    yield { type: "message-metadata", messageMetadata: { tokens: { call: 12 } } }
    yield* answer("word")()
  })
  await (await chats.answer({ id: "third", messages: [message("q")] }, answer("b"))).text()
  await copied(35)
  lastToken.resolve()
  await copied(36)
  await until("the charge", () => db.charges.size > 0)
  assert.deepEqual([...db.charges], [["call", `${user} 12`]])
  await Promise.all([idle(), dying.idle()])

  // The user is erased between the read of the history and the insert.
  const [folder, erased] = [path`users/${"user:42"}/`, deferred()]
  const erase = async () => {
    await mainstem.deletePrefix(folder, { erase: true })
    db.deleteChat("user:42", "secret")
    erased.resolve()
  }
  db.onInsert = (chat) => (chat === "secret" ? erase() : undefined)
  await openServer({ prefix: `${folder}chats/` }, connection).chats.addMessages("secret", [
    message("q"),
    message("secret", "assistant"),
  ])
  await erased.promise
  stop.abort()
  await consumers

  const turns = ["q: a", "pay: output-available re done", "one: re one", "edit: re edit", "q: b", "last: word"]
  assert.deepEqual([...db.rows.values()].sort(), [...turns, ...range(0, 30).map((i) => `q${i}: a${i}`)].sort())
  db.deleteChat(user, id)
  assert.deepEqual([...db.rows.values()].sort(), ["q: a", "q: b"])
}
