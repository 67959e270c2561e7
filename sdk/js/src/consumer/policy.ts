// Everything in which exclusive, shared and webhook workers differ.
import { consumerTimes } from "../times.ts"
import type { Consumer } from "./handler.ts"

export interface Policy {
  /** The fields that select this mode in a fetch request. */
  fields: { exclusive: boolean; token?: string }
  /** A batch gives its stream back after this time, even if no other stream is waiting. */
  sliceMs: number
  /** Whether a batch that ends early first finishes its current append. */
  finishesAppends: boolean
  /** Whether a call that outlasts its lease still blocks its stream, its slot and the worker's return. */
  awaitsStrays: boolean
  /** Whether the worker waits for more work, and for the end of an outage. */
  isPersistent: boolean
  /** Reports whether a stopping worker lets its successor start. */
  mayHandOver(worker: { isBusy: boolean; isHung: boolean; isDenied: boolean }): boolean
}

export function exclusivePolicy({ concurrency, timeoutMs }: Consumer): Policy {
  return {
    fields: { exclusive: true },
    sliceMs: Infinity,
    finishesAppends: true,
    awaitsStrays: !timeoutMs,
    isPersistent: true,
    mayHandOver: ({ isBusy, isHung }) => !isBusy || (isHung && concurrency > 1),
  }
}

export function sharedPolicy(): Policy {
  return {
    fields: { exclusive: false },
    sliceMs: consumerTimes.sliceMs,
    finishesAppends: false,
    awaitsStrays: false,
    isPersistent: true,
    mayHandOver: () => true,
  }
}

export function webhookPolicy(consumer: Consumer, token: string): Policy {
  return {
    ...exclusivePolicy(consumer),
    fields: { exclusive: true, token },
    isPersistent: false,
    // After a denied read, ending the wake would cause the next one at once.
    mayHandOver: ({ isDenied }) => !isDenied,
  }
}
