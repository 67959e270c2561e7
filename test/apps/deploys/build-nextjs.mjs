// Builds a copy of examples/nextjs that also has the server of docs/guides/deploys.md, below the path /guide. The runs of
// the guide start only with the variable WORLD. Usage:
//   node build-nextjs.mjs NEW_DIRECTORY
import { execFileSync } from "node:child_process"
import { cpSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { replace, writeGuide } from "./guide.mjs"
import { root } from "./hosts.mjs"

const example = join(root, "examples/nextjs")
mkdirSync(process.argv[2])
process.chdir(process.argv[2])
const edit = (file, change) => writeFileSync(file, replace(readFileSync(file, "utf8"), change))

writeGuide(".", (section) => /^### With (the AI SDK|self-hosted)/.test(section))
edit("instrumentation.ts", ['=== "nodejs"', "$& && process.env.WORLD"])
mkdirSync("app/guide")
renameSync("app/api", "app/guide/api")

cpSync(example, ".", { recursive: true, filter: (path) => !["node_modules", ".next"].includes(basename(path)) })
edit("tsconfig.json", ['"noEmit": true,', '$& "allowImportingTsExtensions": true, "paths": { "@/*": ["./*"] },'])
edit("tsconfig.json", ['"include": [', '$&"instrumentation.ts", '])

// The packages that the example lacks come from the directory above.
symlinkSync(join(example, "node_modules"), "node_modules")
symlinkSync(join(root, "examples/chat/node_modules"), "../node_modules")
const experimental = { cpus: 1, turbopackMinify: false, turbopackSourceMaps: false, turbopackFileSystemCacheForBuild: false }
writeFileSync("next.config.mjs", `export default ${JSON.stringify({ experimental, turbopack: { root: "/" } })}`)
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1", npm_config_update_notifier: "false" }
execFileSync("npm", ["run", "build"], { env, stdio: ["ignore", "inherit", "inherit"] })
