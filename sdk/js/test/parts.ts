// The parts of the suite. Each file belongs to one part, and CI runs a part only if its inputs have changed.
import { readFileSync } from "node:fs"
import { join } from "node:path"

/** The part `main` has all other files. */
export const parts = {
  // These tests read pages of the manual or files of examples.
  manual: [
    "references.test.ts",
    "public/sessions.test.ts",
    "public/manual.test.ts",
    "public/examples.test.ts",
    "safe-samples.test.ts",
  ],
  // This test is expensive, and reads only the README.md of the package, tutorial.md, javascript.md and guides/chats.md.
  package: ["package.test.ts"],
  // These tests also run after a change of the server.
  server: [
    "public/writer.test.ts",
    "public/client-scenarios.test.ts",
    "public/sharing.test.ts",
    "public/reader.test.ts",
    "public/live-reads.test.ts",
    "public/feeds.test.ts",
    "public/access.test.ts",
    "public/positions.test.ts",
    "public/folders.test.ts",
    "public/labels.test.ts",
    "public/connection.test.ts",
    "public/chat-scenarios.test.ts",
    "public/chat-routes.test.ts",
    "public/restore.test.ts",
  ],
  // These tests repeat scenarios for each framework, or for each of its versions.
  frameworks: ["public/versions.test.ts", "public/alone.test.ts", "public/frameworks.test.ts"],
}

export const partOf = (file: string) => Object.entries(parts).find(([, files]) => files.includes(file))?.[0] ?? "main"

function listedIn(folder: string): string[] {
  const list = readFileSync(join(import.meta.dirname, folder, "files.ts"), "utf8")
  return [...list.matchAll(/^import "(.+\.test\.ts)"/gm)].map((match) => join(folder, match[1]!))
}

/** All files with tests, in their order. */
export const files = [...listedIn("."), ...listedIn("public")]
