// The turn of a chat without the option `history`. Its log has no entries, and its state names only the last run.
// Programs for 0.2.0 and earlier need it if they only resume answers; the hook needs a history. create.ts chooses
// it in place of a `Turn`. This file gets corrections, but no features.
import type { UIMessageChunk } from "ai"
import type { Puller } from "../../../writer.ts"
import type { Log } from "../../log/log.ts"
import { type StartChunk, Turn } from "../turn.ts"

export class UnrecordedTurn extends Turn {
  override get replacesAtOnce(): boolean {
    return !this.isNamed
  }

  override withStart(source: Puller<UIMessageChunk>): Puller<UIMessageChunk> {
    return source
  }

  override withMessageId(start: StartChunk): StartChunk {
    return { ...start }
  }

  override note(): void {}

  override enterStopped(): Promise<undefined> {
    return Promise.resolve(undefined)
  }

  override async end(): Promise<void> {}

  override async endAsStored(): Promise<void> {}

  protected override async addRun(log: Log): Promise<"running"> {
    await this.chat.runs.replace(log)
    log.state.run = { id: this.id, unrecorded: true }
    return "running"
  }
}
