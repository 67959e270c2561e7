import { createRequire } from "node:module"

/** Returns the path of the program. Throws if the package for this platform is not installed. */
export function programPath(): string {
  const platform = `${process.platform}-${process.arch}`
  if (!/^(linux|darwin)-(x64|arm64)$/.test(platform)) {
    throw new Error(`Mainstem has no program for ${platform}; use Linux or macOS on x64 or arm64, or WSL on Windows`)
  }
  const name = `@mainstem/server-${platform}`
  try {
    return createRequire(import.meta.url).resolve(`${name}/mainstem`)
  } catch (cause) {
    const remedy = "install its file from the release, or install @mainstem/server with its optional dependencies"
    throw new Error(`the package ${name} with the program is missing; ${remedy}`, { cause })
  }
}
