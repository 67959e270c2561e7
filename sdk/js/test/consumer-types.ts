// Wrappers and test doubles that were written against a release. This file only has to compile.
import {
  type ConsumeOptions,
  Mainstem,
  type MessageHandler,
  type MessageInfo,
  type WebhookOptions,
} from "../src/index.ts"

const info050 = { stream: "orders/1", index: 0, key: "k", upToDate: true }
const info060: Required<MessageInfo> = { ...info050, attempt: 1, signal: AbortSignal.abort() }

export class Traced050 extends Mainstem {
  override consume<T>(name: string, pattern: string, handler: MessageHandler<T>, options?: ConsumeOptions) {
    return super.consume<T>(name, pattern, (message, info) => handler(message, info), options)
  }

  override webhook<T>(name: string, handler: MessageHandler<T>, options?: WebhookOptions) {
    return super.webhook(name, handler, options)
  }
}

export class Traced060 extends Mainstem {
  override consume<T>(name: string, pattern: string, handler: (message: T, info: Required<MessageInfo>) => unknown) {
    return super.consume<T>(name, pattern, (message, info) => handler(message, info))
  }
}

export const double: Pick<Mainstem, "consume" | "webhook"> = {
  async consume(name, _pattern, handler) {
    await handler(JSON.parse(name), info050)
    await handler(JSON.parse(name), info060)
  },
  webhook: (name, handler) => async () => Response.json(await handler(JSON.parse(name), info050)),
}

// The spies of Jest and Vitest derive their types in this way.
type Spy<F extends (...args: never[]) => unknown> = (...args: Parameters<F>) => ReturnType<F>

export const spy: Spy<Mainstem["consume"]> = async (name, _pattern, handler) => {
  await handler(name.length, info050)
  await handler(name.length, info060)
}

export async function use(mainstem: Mainstem) {
  await spy("a", "*", (_, { attempt, signal }) => attempt > 3 && signal.aborted)
  // @ts-expect-error A real call still knows the fields of `info`.
  await mainstem.consume("a", "*", (_, info) => info.attempts)
  await mainstem.consume("a", "*", (_, { attempt, signal, crashes = 0 }) => attempt > crashes && signal.aborted)
  // @ts-expect-error A real call still checks its handler.
  await mainstem.consume<number>("a", "*", (message: string) => message)
}
