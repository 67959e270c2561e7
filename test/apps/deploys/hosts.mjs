// The kinds of servers that can run the code of docs/guides/deploys.md and jobs.md. Each has these fields:
//   command    returns its program and arguments for a port
//   env        further variables
//   base       the path before /api/chat
//   keepsPort  it goes on listening during its hand-over
//   recycle    ends its worker in an orderly way, and the server starts another one; all others get SIGTERM
//   ready      a text in its output that shows its start, if it serves no HTTP
//   isWorker   it needs the hosts redis and django, and the latter gets its requests
import { join } from "node:path"
import { until } from "../expect.mjs"

export const root = join(import.meta.dirname, "../../..")
const next = join(root, "examples/nextjs/node_modules/next/dist/bin/next")
const python = [join(root, "sdk/python/.venv/bin/python"), "-u", "-m"]
const maxRequests = 50

export const hosts = {
  javascript: { command: () => [process.execPath, "server.mjs"], keepsPort: true },
  function: { command: () => [process.execPath, "host.mjs"] },
  nextjs: {
    command: (port) => [process.execPath, next, "start", process.env.NEXTJS, "--hostname=127.0.0.1", `--port=${port}`],
    env: { NEXT_TELEMETRY_DISABLED: "1" },
    base: "/guide",
    keepsPort: true,
  },
  python: {
    command: (port) => [...python, "uvicorn", "server:api", "--port", port, "--log-level=warning"],
  },
  // With --preload, the second worker need not import the frameworks again. A busy machine needs the long timeout.
  gunicorn: {
    command: (port) => [
      ...python, "gunicorn", "server:api", "--worker-class=uvicorn.workers.UvicornWorker", `--bind=127.0.0.1:${port}`,
      "--preload", `--max-requests=${maxRequests}`, "--timeout=240", "--no-control-socket",
    ],
    // The last of these requests can have to wait for the next worker.
    async recycle({ name, port, log }) {
      for (let i = 0; i < maxRequests; i++) fetch(`http://127.0.0.1:${port}/`).then((response) => response.text()).catch(() => {})
      await until(`the last request of ${name}`, () => log.some((line) => line.includes("Maximum request limit")))
    },
  },
  celery: {
    command: (port) => [...python, "celery", "--app=tasks", "worker", "--concurrency=4", `--hostname=${port}`, "--loglevel=info"],
    ready: " ready.",
    isWorker: true,
  },
  redis: { command: (port) => ["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", ""], ready: "Ready to accept" },
  django: {
    command: (port) => [...python, "gunicorn", "wsgi", `--bind=127.0.0.1:${port}`, "--threads=32", "--preload", "--timeout=240", "--no-control-socket"],
  },
}
