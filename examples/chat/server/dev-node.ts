// Starts a node for development. With DS_URL, the application does not need this file.
import { spawn } from "node:child_process"
import { generateKeyPairSync } from "node:crypto"
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { createInterface } from "node:readline"

const { DATA_DIR = ".data", DS_SERVER__BIND_ADDRESS = "127.0.0.1:4437" } = process.env

/** Returns when the node runs. The node and this process end together. */
export async function startNode(): Promise<{ url: string; privateKey: string }> {
  const [privatePath, publicPath] = [join(DATA_DIR, "private.pem"), join(DATA_DIR, "public.pem")]
  if (!existsSync(privatePath)) {
    const { privateKey, publicKey } = generateKeyPairSync("ed25519")
    mkdirSync(DATA_DIR, { recursive: true, mode: 0o700 })
    writeFileSync(publicPath, publicKey.export({ type: "spki", format: "pem" }))
    writeFileSync(privatePath, privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600 })
  }

  const node = spawn("mainstem", ["dev", "--data-dir", join(DATA_DIR, "node"), "--auth-jwt-key", publicPath], {
    stdio: ["ignore", "pipe", "inherit"],
  })
  node.on("error", (error) => {
    console.error(`Cannot start the node: ${error.message}. Install mainstem in your PATH, or set DS_URL.`)
    process.exit(1)
  })
  // The input of this shell ends with this process, even after SIGKILL, which no handler can catch.
  const guard = spawn("sh", ["-c", 'read line; kill "$0"', `${node.pid}`], { stdio: ["pipe", "ignore", "ignore"] })
  node.on("exit", (code) => {
    guard.kill()
    process.exit(code ?? 1)
  })
  process.on("SIGTERM", () => node.kill())

  await new Promise<void>((resolve) => {
    createInterface(node.stdout).on("line", (line) => line.includes("is running") && resolve())
  })
  return { url: `http://${DS_SERVER__BIND_ADDRESS}`, privateKey: readFileSync(privatePath, "utf8") }
}
