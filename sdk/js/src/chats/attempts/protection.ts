// Finds the mistakes of an application that would silently leave an answer without attempts, or share its chats.
import type { BackgroundOptions } from "../../adapters/options.ts"
import { report } from "../../adapters/shared.ts"
import { InvalidRequestError } from "../../errors.ts"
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

/** Runs of 0.3.0 reveal their attempts only to their own copy of the package, and do not report a call. */
export function reportingOldRuns(generate: Generate, options: BackgroundOptions): Generate {
  if (typeof generate !== "function" || !("handOver" in generate) || "handle" in generate) return generate
  const remedy = "Install only one version of @mainstem/sdk, and pass the result of createRuns itself."
  return (...args) => {
    report(new Error(`The chats do not know this result of createRuns, ${consequence} ${remedy}`), options)
    return (generate as Generate)(...args)
  }
}

/** The prefix of the runs' own chats covers all users, so it is no default. Without a slash, one user reaches others. */
export function checkPrefix(prefix: unknown): string {
  if (typeof prefix === "string" && prefix.endsWith("/")) return prefix
  throw new InvalidRequestError(
    "runs.handle needs the option prefix, with a slash at its end. Pass the folder of the user's chats, such as " +
      "path`users/${user}/chats/`.",
  )
}
