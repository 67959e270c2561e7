// Runs the tests in one process, with one cluster. Arguments select some of the parts in parts.ts.
import "./public/untracked.ts"
import { files, partOf } from "./parts.ts"

const [wanted, known] = [process.argv.slice(2), new Set(files.map(partOf))]
for (const part of wanted) {
  if (!known.has(part)) throw new Error(`The part ${part} does not exist. Pass one of ${[...known].join(", ")}.`)
}
const selected = files.filter((file) => !wanted.length || wanted.includes(partOf(file)))

// Node.js ends as soon as the tests that it knows have ended. So the nodes start first, and one module then imports all
// files at once. Otherwise the process could end successfully after its first file.
await import("./public/cluster.ts")
const imports = selected.map((file) => `import ${JSON.stringify(import.meta.resolve(`./${file}`))}`)
await import(`data:text/javascript,${encodeURIComponent(imports.join("\n"))}`)
