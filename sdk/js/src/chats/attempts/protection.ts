// Finds the mistakes of an application that would silently leave an answer without attempts.
import type { BackgroundOptions } from "../../adapters/options.ts"
import { report } from "../../adapters/shared.ts"
import { isBelow } from "../../names.ts"
import type { Generate } from "../run/model-call.ts"

const protectedKey = /* @__PURE__ */ Symbol.for("mainstem.isProtected")
const consequence = "so its answers end with their server, and no other one continues them."

/** Returns the function for the attempts. It can call other runs as a plain function, because these attempts cover them. */
export function markProtected(generate: Generate): Generate {
  return (signal, messages, run) => generate(signal, messages, Object.assign(run, { [protectedKey]: true }))
}

/** Returns the function that the runs are. The chats never call it, so its caller is a wrapper. It reports only once. */
export function reportingWrapper(generate: Generate, options: BackgroundOptions): Generate {
  let hasReported = false
  return (...args) => {
    if (!hasReported && !(protectedKey in Object(args[2]))) {
      hasReported = true
      const remedy = "Call runs.handle, and move the code of the wrapper into the function that you pass to createRuns."
      report(new Error(`A wrapper has called the result of createRuns, ${consequence} ${remedy}`), options)
    }
    return generate(...args)
  }
}

/** Throws for chats outside the prefix of the runs, because no server would continue their answers. */
export function checkCovered(prefix: string, ofRuns: string): void {
  if (isBelow(prefix, ofRuns)) return
  throw new RangeError(
    `The chats in ${prefix} are outside ${ofRuns}, ${consequence} Give the chats of createRuns a prefix that ` +
      'covers all users, such as "users/".',
  )
}
