// Serves the page, and stands in for a login provider. It asks for no password, so do not deploy it.
import { sign } from "node:crypto"
import { readFileSync } from "node:fs"
import { createServer } from "node:http"
import { fileURLToPath } from "node:url"
import { build } from "esbuild"

const port = process.env.PORT ?? 3005
const privateKey = readFileSync("private.pem", "utf8")
const entryPoints = [fileURLToPath(new URL("page.mjs", import.meta.url))]
const { outputFiles } = await build({ entryPoints, bundle: true, format: "esm", write: false })

// Like the token of a provider, it names only the user, and expires soon.
function loginToken(sub) {
  const parts = [{ alg: "EdDSA" }, { sub, exp: Math.floor(Date.now() / 1000) + 60 }]
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")
  return `${text}.${sign(null, Buffer.from(text), privateKey).toString("base64url")}`
}

const pageOf = (user) => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>Notifications</title>
<link rel="icon" href="data:,">
<body data-nodes="${process.env.DS_URL}" data-user="${user}">
<h1>Notifications of ${user}</h1>
<p role="alert"></p>
<ul aria-live="polite"></ul>
<script type="module" src="/page.mjs"></script>`

createServer(({ url, headers }, response) => {
  const send = (type, body) => response.writeHead(200, { "Content-Type": type, "Cache-Control": "no-store" }).end(body)
  const newUser = /^\/login\/(\w+)$/.exec(url)?.[1]
  const user = /(?:^|; )user=(\w+)/.exec(headers.cookie)?.[1]
  if (newUser) response.writeHead(303, { "Set-Cookie": `user=${newUser}; Path=/; HttpOnly`, Location: "/" }).end()
  else if (!user) response.writeHead(401).end("Open /login/ada to sign in.")
  else if (url === "/api/token") send("text/plain", loginToken(user))
  else if (url === "/page.mjs") send("text/javascript", outputFiles[0].text)
  else send("text/html", pageOf(user))
}).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}/login/ada`))
