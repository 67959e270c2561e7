// The fields of step notes that can have content of the application. They are in a stream of backends beside the run,
// and their record has only an ID. They reach the store first, so a crash leaves no record without them.
import { report, ttlOf } from "../../adapters/shared.ts"
import { GoneError, ignore, NotFoundError, PermissionError } from "../../errors.ts"
import type { Mainstem } from "../../mainstem.ts"
import { path } from "../../names.ts"
import { noRules } from "../../reader.ts"
import { noop } from "../../streams.ts"
import type { StepNote } from "../format/progress.ts"
import { controlOf } from "../format/records.ts"
import type { Chat } from "../store/chat.ts"
import { fileLabel } from "../store/files.ts"

type Fields = NonNullable<StepNote["job"]>

const daySeconds = 86_400
// The clients whose refusal has been reported.
const warned = new WeakSet<Mainstem>()

export class HiddenNotes {
  readonly #chat: Chat
  readonly #name: string
  #isUsed: boolean
  #isRefused = false
  #appended: Promise<unknown> | undefined

  /** `earlier` has the notes of the earlier attempts. */
  constructor(chat: Chat, runId: string, earlier: Iterable<StepNote> = []) {
    this.#chat = chat
    this.#name = chat.folder + path`notes/${`__ds-backend.${runId}`}`
    this.#isUsed = [...earlier].some(({ job }) => job?.hidden)
  }

  /** Stores these fields, and returns those for their record. With `null`, each release goes on without a field. */
  async hide(job: Fields): Promise<Fields> {
    const { mainstem, options } = this.#chat
    const id = crypto.randomUUID()
    const empty = Object.fromEntries(Object.keys(job).map((field) => [field, null]))
    if (this.#isRefused) return empty
    // With the label, the list of chats omits the stream.
    const labels = { [fileLabel]: "application/json" }
    const create = { ttlSeconds: ttlOf(options).ttlSeconds ?? daySeconds, labels, headers: noRules }
    try {
      this.#isUsed = true
      this.#appended = mainstem.append(this.#name, { id, job }, { create })
      await this.#appended
      return { ...empty, hidden: id }
    } catch (cause) {
      // A server with the credential of a user can hide nothing from this user, so it stores nothing.
      this.#isRefused = cause instanceof PermissionError
      if (this.#isRefused) this.#reportRefusal(cause)
      else report(new Error(`A later attempt would lack a note of ${this.#name}.`, { cause }), options)
      return empty
    }
  }

  /** Puts the hidden fields back into these records of the run, as far as the store still has them. */
  async reveal(records: unknown[]): Promise<void> {
    const jobs = records.flatMap((record) => (controlOf(record) === "step" && (record as StepNote).job) || [])
    const wanted = new Map(jobs.flatMap((job) => (job.hidden ? [[job.hidden, job]] : [])))
    const read = async () => {
      const { mainstem } = this.#chat
      // Unlike the read, info does not wait for a missing stream if a rule has wait_for_creation.
      if (!(await mainstem.info(this.#name))) return
      const stored = mainstem.messages<{ id: string; job: Fields }>(this.#name, { live: false })
      for await (const { id, job } of stored) Object.assign(wanted.get(id) ?? {}, job)
    }
    if (wanted.size) await read().catch(ignore(NotFoundError)).catch(ignore(GoneError)).catch(ignore(PermissionError))
  }

  /** Deletes the stream at the end of its run. If the key lacks the scope `delete`, the stream expires. */
  async remove(): Promise<void> {
    await this.#appended?.catch(noop)
    if (this.#isUsed) await this.#chat.mainstem.delete(this.#name).catch(noop)
  }

  #reportRefusal(cause: unknown): void {
    const { mainstem, options } = this.#chat
    if (warned.has(mainstem)) return
    warned.add(mainstem)
    const text = "This token cannot store notes that only backends read, so a later attempt lacks those of its steps."
    const remedy = "Give this server an API key, or add its subject to auth.jwt.backend_subjects."
    report(new Error(`${text} ${remedy}`, { cause }), options)
  }
}
