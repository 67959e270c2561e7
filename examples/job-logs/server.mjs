// Serves the page, which reads the log directly from the nodes. It has no access control, so do not deploy it.
import { createServer } from "node:http"
import { fileURLToPath } from "node:url"
import { build } from "esbuild"

const port = process.env.PORT ?? 3006
const entryPoints = [fileURLToPath(new URL("page.mjs", import.meta.url))]
const { outputFiles } = await build({ entryPoints, bundle: true, format: "esm", write: false })
const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>The log of a job</title>
<link rel="icon" href="data:,">
<body data-nodes="${process.env.DS_URL ?? "http://127.0.0.1:4437"}">
<pre></pre>
<p role="status">The job is running.</p>
<script type="module" src="/page.mjs"></script>`

createServer(({ url }, response) => {
  const [type, body] = url === "/page.mjs" ? ["text/javascript", outputFiles[0].text] : ["text/html", page]
  response.writeHead(200, { "Content-Type": type }).end(body)
}).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}/?job=1`))
