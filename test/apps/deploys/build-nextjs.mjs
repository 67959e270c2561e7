// Builds a copy of examples/nextjs that also has the handler of docs/guides/deploys.md, with copies of the example's route
// below the path /guide. With the variable WORLD, a server starts this handler in place of that of the example. Usage:
//   node build-nextjs.mjs NEW_DIRECTORY
import { execFileSync } from "node:child_process"
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { replace, writeGuide } from "./guide.mjs"
import { root } from "./hosts.mjs"

const example = join(root, "examples/nextjs")
mkdirSync(process.argv[2])
process.chdir(process.argv[2])
const edit = (file, change) => writeFileSync(file, replace(readFileSync(file, "utf8"), change))

writeGuide(".", (section) => section.startsWith("### With the AI SDK"))
cpSync(example, ".", { recursive: true, filter: (path) => !["node_modules", ".next"].includes(basename(path)) })
cpSync("app/api", "app/guide/api", { recursive: true })
edit("app/guide/api/chat/[[...path]]/route.ts", ["../handler", "../../../handler"])
edit("instrumentation.ts", ['import("./app/handler")', '(process.env.WORLD ? import("./handler") : $&)'])
edit("tsconfig.json", ['"noEmit": true,', '$& "allowImportingTsExtensions": true,'])

// The packages that the example lacks come from the directory above.
symlinkSync(join(example, "node_modules"), "node_modules")
symlinkSync(join(root, "examples/chat/node_modules"), "../node_modules")
const experimental = { cpus: 1, turbopackMinify: false, turbopackSourceMaps: false, turbopackFileSystemCacheForBuild: false }
writeFileSync("next.config.mjs", `export default ${JSON.stringify({ experimental, turbopack: { root: "/" } })}`)
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1", npm_config_update_notifier: "false" }
execFileSync("npm", ["run", "build"], { env, stdio: ["ignore", "inherit", "inherit"] })
