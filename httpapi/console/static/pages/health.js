import { getCluster, getText } from "../lib/api.js"
import { badge, body, button, card, fill, go, h, heading, snippet, table } from "../lib/dom.js"
import { count } from "../lib/format.js"
import { inline } from "../lib/prose.js"
import { since } from "./cluster.js"

export default async function health() {
  // A notice has the level ok, so that a script does not fail on it. Its check has not passed, though.
  const findings = (await getCluster("doctor")).findings.map((f) => f.level === "ok" && f.fix ? { ...f, level: "notice" } : f)
  const notices = findings.filter((f) => f.level === "notice")
  const passed = findings.filter((f) => f.level === "ok")
  const problems = findings.filter((f) => f.level === "warning" || f.level === "critical")
  const unknown = [...Map.groupBy(findings.filter((f) => f.level === "unknown"), (f) => f.message)]
  return [
    heading("Health", ["The doctor found ", count(problems.length, "problem"),
      notices.length > 0 && ` and ${count(notices.length, "notice")}`, "."], button("Check again", () => go())),
    passed.length === findings.length && h("p.banner.ok", h("strong", "All checks have passed.")),
    [...Map.groupBy([...problems, ...notices], (f) => [f.level, f.check, f.risk, f.fix].join()).values()].map(finding),
    unknown.length > 0 && card("Incomplete checks", table("Incomplete checks", unknown, {
      Reason: ([reason]) => h("p", reason), Checks: ([, list]) => h("p.muted", list.map((f) => f.check).join(", ")),
    })),
    passed.length > 0 && card("Passed checks", table("Passed checks", passed,
      { Check: (f) => f.check, Result: (f) => h("p.muted", f.message), State: () => badge("OK", "ok") })),
  ]
}

// finding shows the results of one check that differ only in their messages.
const finding = ([f, ...same]) => card([badge(f.level, f.level), " ", f.check], body([f, ...same].map((s) => h("p", s.message + since(s))),
  h("dl.facts", h("dt", "Risk"), h("dd", inline(f.risk ?? "")), h("dt", "Fix"), h("dd", inline(f.fix ?? ""))),
  f.runbook && runbook(f.runbook)))

function runbook(name) {
  const content = h("div.stack")
  const ontoggle = async () =>
    fill(content, await getText(`/ui/runbooks/${name}.md`).then(markdown, (error) => error.message))
  return h("details", { ontoggle }, h("summary", `Runbook ${name}`), content)
}

// markdown supports what the runbooks use.
const markdown = (text) => text.replace(/^# .*/, "").split(/^ *```.*\n/m).map((part, i) => i % 2
  ? snippet(part.trimEnd())
  : part.trim().split(/\n\n+/).map((block) => block.startsWith("#") ? h("h3", block.replace(/^#+ /, ""))
    : h("p.prose", inline(block.replace(/\n(?!\d+\. |[-|]) */g, " ")))))
