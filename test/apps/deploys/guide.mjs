// Writes the samples of docs/guides/deploys.md and jobs.md into files.
import assert from "node:assert/strict"
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { root } from "./hosts.mjs"

// With these changes, the variables MAX_ATTEMPTS, LEASE_SECONDS and GRACE_SECONDS replace the values of a sample.
const tuning = `
  chats: { leaseSeconds: Number(process.env.LEASE_SECONDS) || undefined },
  runs: {
    maxAttempts: Number(process.env.MAX_ATTEMPTS) || undefined,
    graceSeconds: Number(process.env.GRACE_SECONDS ?? 20),
    onAttempt: ({ chat, attempt, cause }) => console.log(chat, attempt, cause),
  },`
const python = [["from app import ", "$&tuning, "], ['folder="runs/chat/",', '$& **tuning("max_attempts"),']]
const changes = {
  "handler.ts": [["user: userOf,", `$&${tuning}`]],
  "server.py": [
    ...python,
    ["Chats(mainstem", '$&, **tuning("lease_seconds")'],
    ["grace_seconds=20", 'grace_seconds=int(os.environ.get("GRACE_SECONDS", 20))'],
  ],
  // The model of jobs.md yields only text, and that guide logs no attempts.
  "tasks.py": [["import model", "$&, log"], ["job=", 'format="ai-sdk", on_attempt=log, $&'], ...python],
}

export function replace(code, [from, to]) {
  assert.ok(code.includes(from), `this sample lacks the text ${from}, which the test replaces:\n${code}`)
  return code.replace(from, to)
}

// Writes the files of some sections. `edit` can change each of them.
export function writeGuide(dir, isWanted, edit = (code) => code) {
  const sections = ["deploys.md", "jobs.md"].flatMap((page) => readFileSync(join(root, "docs/guides", page), "utf8").split(/^(?=##+ )/m))
  for (const [, name, code] of sections.filter(isWanted).join("").matchAll(/`([^`\s]+\.(?:ts|py))`[^`]*:\n\n```\w+\n(.*?)^```/gms)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true })
    writeFileSync(join(dir, name), edit((changes[name] ?? []).reduce(replace, code)))
  }
  for (const name of ["app.ts", "app.py", "wsgi.py"]) copyFileSync(join(import.meta.dirname, name), join(dir, name))
}
