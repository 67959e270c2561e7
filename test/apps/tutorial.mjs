// Follows the tutorial through its browser step, with only the ports replaced. Usage:
//   node tutorial.mjs MAINSTEM DIRECTORY NODE_PORT PAGE_PORT
import assert from "node:assert/strict"
import { execFileSync, spawn } from "node:child_process"
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { openPage } from "./chromium.mjs"
import { until } from "./expect.mjs"

const [program, cwd, nodePort, pagePort] = process.argv.slice(2)
const tutorial = readFileSync(new URL("../../docs/tutorial.md", import.meta.url), "utf8")
const steps = tutorial.split("\n## 1. ")[1].split("\n## 5. ")[0]
  .replace(/\b(4437|8000)\b/g, (port) => (port === "4437" ? nodePort : pagePort))

mkdirSync(`${cwd}/bin`)
symlinkSync(program, `${cwd}/bin/mainstem`)
const env = { PATH: `${cwd}/bin:${process.env.PATH}`, TMPDIR: cwd, DS_SERVER__BIND_ADDRESS: `127.0.0.1:${nodePort}` }
const commandsOf = (block) => block.replaceAll("\\\n", "").match(/(?<=^\$ ).*/gm).join("\n")
const responds = (url) => fetch(url).then((response) => response.ok, () => false)
const shown = (page) => page.locator("li").allTextContents()

let page, variables = "", output = ""
for (const [, kind, block, link] of steps.matchAll(/^```(.*)\n([^]*?)^```|Open <(.*?)>/gm)) {
  if (link) {
    await until("the file server", () => responds(link))
    page = await openPage(link)
    await until("three messages", async () => (await shown(page)).length === 3 || output.includes("Refused"))
    assert.deepEqual(await shown(page), ["Hello", "How are you?", "Fine"])
  } else if (kind.includes("file=")) {
    writeFileSync(`${cwd}/${kind.split("file=")[1]}`, block)
  } else if (kind === "console background") {
    const server = spawn("bash", ["-c", `exec ${commandsOf(block)}`], { cwd, env, stdio: ["ignore", "pipe", "inherit"] })
    server.stdout.on("data", (text) => (output += text))
    process.on("exit", () => server.kill())
    await until("the node", () => output.includes("is running"))
  } else {
    execFileSync("bash", ["-ec", `${variables}\n${commandsOf(block)}`], { cwd, env })
    variables += (commandsOf(block).match(/^export .*/gm) ?? []).map((line) => `${line}\n`).join("")
  }
}
await until("the live message", async () => (await shown(page)).length === 4)
assert.deepEqual(await shown(page), ["Hello", "How are you?", "Fine", "Live!"])

// A reader who opens the file instead finds the remedy in the first terminal.
const file = await openPage(`file://${cwd}/chat.html`)
await until("the refusal", () => output.includes(commandsOf(tutorial).match(/^python3 -m http.*/m)[0]))
assert.deepEqual(await shown(file), [])
console.log("all checks passed")
