// Warns of a framework that is newer than its tests. A range in peerDependencies would make `npm install` fail.

/** The last tested major version, or minor one before 1.0. */
export const tested = {
  ai: [7],
  "@anthropic-ai/claude-agent-sdk": [0, 3],
  "@mastra/core": [1],
  "@openai/agents": [0, 20],
  "@tanstack/ai": [1],
  "@workflow/world": [5],
  "assistant-stream": [0, 3],
}
const checked = /* @__PURE__ */ new Set<string>()

export function warnIfUntested(name: keyof typeof tested): void {
  if (checked.has(name)) return
  checked.add(name)
  const version = versionOf(name)
  const [lastMajor, lastMinor = Infinity] = tested[name]
  const [major, minor] = version?.split(".").map(Number) ?? []
  if (!(major! > lastMajor! || (major === lastMajor && minor! > lastMinor))) return
  const cause = `${name} ${version} is newer than ${tested[name].join(".")}.x, with which @mainstem/sdk is tested.`
  console.warn(`${cause} Upgrade @mainstem/sdk, or install that version.`)
}

// No framework exports its version. A bundler must not see the modules of Node.js, and Deno would ask for a permission.
function versionOf(name: string): string | undefined {
  try {
    const { process: host } = globalThis
    if (host.versions.deno) return undefined
    const { existsSync, readFileSync } = host.getBuiltinModule("fs")
    const { resolve } = host.getBuiltinModule("module").createRequire(`${host.cwd()}/`)
    const files = resolve.paths(name)!.map((folder) => `${folder}/${name}/package.json`)
    return (JSON.parse(readFileSync(files.find(existsSync)!, "utf8")) as { version?: string }).version
  } catch {
    return undefined
  }
}
