import {
  activeOrigin, creatablePrefix, getCluster, getStatusAndOverview, getStreams, isAdmin, listStreams, may, maySeeStatus,
  readablePrefix, session, streamPath, write,
} from "../lib/api.js"
import { chart } from "../lib/chart.js"
import { runName } from "../lib/chat.js"
import { attemptBadge } from "../lib/conversation.js"
import {
  body, button, card, choice, empty, fill, go, h, heading, refill, sleep, snippet, streamLink, table, toast,
} from "../lib/dom.js"
import { followFolder, writtenAt } from "../lib/folder.js"
import { bytes, count, curl, duration, number, quote, relative } from "../lib/format.js"
import { findInner, inner, innerSwitch } from "../lib/inner.js"
import { titleLink } from "../lib/labels.js"
import { listSubscriptions, needsAttention, problemsOf } from "../lib/subscription.js"
import { since, summary } from "./cluster.js"
import { createStream, stateBadge } from "./streams.js"
import { nameOf } from "./top.js"

const RECENT_SHOWN = 6, RECENT_KEPT = 50, SUBSCRIPTIONS_SHOWN = 10

export default async function home({ poll, signal }) {
  const totals = h("div.stack.current"), charts = h("div.columns.current"), start = h("div.stack")
  const usage = h("div.stack.current")
  const withStatus = session.serves.cluster && maySeeStatus(), recent = may("read") && recentStreams(signal)
  let wasEmpty, findings = [], doctorDue = 0, subscriptions = [], listDue = 0
  await poll(async () => {
    let isEmpty = false
    if (recent) recent.update()
    if (withStatus && isAdmin() && Date.now() > doctorDue) { // The doctor is slow. The page Health shows its errors.
      doctorDue = Date.now() + 15_000
      getCluster("doctor").then((report) => (findings = report.findings), () => (findings = []))
    }
    if (withStatus && session.serves.streams && Date.now() > listDue) { // Without a quorum, this request waits.
      listDue = Date.now() + 10_000
      listSubscriptions().then((page) => (subscriptions = page.subscriptions), () => (subscriptions = []))
    }
    if (withStatus) {
      const [status, overview] = await getStatusAndOverview()
      const plot = (title, key, ...axis) => chart(title, overview.history.map((p) => p[key] ?? 0), overview.step_seconds, ...axis)
      isEmpty = overview.streams === 0
      refill(totals, summary(status, []), problems(status, overview, findings, subscriptions),
        !(isEmpty && may("create")) && numbers(overview),
        overview.missing.length > 0 && h("p.muted", `Totals and charts do not include ${overview.missing.join(", ")}.`))
      refill(usage, mostRefused(overview), !isEmpty && limits(overview))
      refill(charts, plot("Appends per second", "appends_per_second", number),
        plot("Append latency, p99", "p99_seconds", duration, 0.002), plot("Live readers", "live_readers", number))
    } else if (recent) {
      isEmpty = !(await listStreams({ prefix: readablePrefix(), limit: 1 }, signal)).streams.length
    }
    isEmpty &&= may("create")
    charts.hidden = !withStatus || isEmpty
    if (isEmpty !== wasEmpty) fill(start, isEmpty ? firstSteps() : recent && recent.element)
    wasEmpty = isEmpty
  })
  const needsKey = session.serves.streams && !may("read") &&
    h("p.muted", "To see streams, ", h("a", { href: "#/access" }, "add a key"), " that may read them.")
  const subtitle = withStatus ? "The state and the activity of all nodes."
    : `The state of the cluster ${session.serves.cluster ? "needs the admin token" : "is on the operator port"}.`
  return [heading("Home", subtitle, may("read") && button("Browse streams", () => go(`#/streams/${readablePrefix()}`))),
    needsKey, totals, charts, start, usage]
}

// The first page of the list has all problems of its subscriptions. The overview adds the failures of the others.
function subscriptionProblems(failing, listed) {
  const unlisted = (failing?.oldest ?? []).filter(({ id }) => !listed.some((s) => s.id === id))
  const textOf = (s) => problemsOf(s).filter((p) => p.severity !== "notice" || /paused|deferred/.test(p.kind)).map((p) => p.text).join(" ")
  const all = [...listed, ...unlisted].filter(textOf).sort((a, b) => needsAttention(b) - needsAttention(a))
  const hasMore = all.length > SUBSCRIPTIONS_SHOWN || failing?.count > failing?.oldest.length
  return [...all.slice(0, SUBSCRIPTIONS_SHOWN).map((s) => [`Subscription ${s.id}`, textOf(s), `subscription/${encodeURIComponent(s.id)}`]),
    hasMore && ["Further subscriptions have problems", "", "subscriptions"]]
}

function problems(status, overview, findings, subscriptions) {
  const checks = new Set(findings.filter((f) => /warning|critical/.test(f.level)).map((f) => f.check))
  const rows = [...status.summary.problems.map((p) => [p.message + since(p), p.fix, "cluster"]),
    status.tier?.failing && ["The tier fails", "run mainstem tier status for the reason", "cluster"],
    ...subscriptionProblems(overview.failing_subscriptions, subscriptions),
    checks.size > 0 && ["The doctor has findings", [...checks].join(", "), "health"]].filter(Boolean)
  const untaken = status.conditions?.find((c) => c.kind === "runs_not_taken")
  return (rows.length > 0 || untaken) && card("Problems", untaken && untakenRuns(untaken), rows.map(([what, detail, page]) => h("p.bar.problem",
    page.startsWith("subscription") && !session.serves.streams ? h("strong", what) : h("a", { href: `#/${page}` }, what),
    " ", h("span.muted", detail))))
}

// The message has the names of folders in quotes, which no name contains. A shortened name does not end with a slash.
const untakenRuns = (condition) => h("p.bar.problem", h("strong", condition.message.split(/(?<= in ")([^"]*\/)(?=")/)
  .map((part, i) => i % 2 && may("read") ? h("a", { href: `#/runs/${part}` }, part) : part), since(condition)),
" ", h("span.muted", condition.fix.replaceAll("`", "")))

const limits = ({ limits: uses }) => uses?.length > 0 && card("Limits", table("Limits", uses, {
  Limit: (u) => u.limit, Used: (u) => `${Math.floor(100 * u.used / u.max)} %`,
  Of: (u) => (u.limit.endsWith("_bytes") ? bytes : number)(u.max), "Fullest node": (u) => u.node }))

const mostRefused = ({ most_refused: refused }) => refused?.length > 0 && card("Most refused in the last 10 minutes",
  table("Most refused", refused, { Who: (r) => [`${r.party} `, nameOf(r)], Requests: (r) => number(r.count),
    Reason: (r) => r.reason, Limit: (r) => r.limit ?? "fixed" }))

// The server has no index by time, so recentStreams sorts one large listing, and then follows all changes.
function recentStreams(signal) {
  const list = h("div"), prefix = readablePrefix(), query = { prefix, limit: 10_000 }
  let recent = [], isLive, isLoading, isPartial, timer, innerNames = new Set()
  const attemptOf = ({ name, labels }) => attemptBadge(
    (labels?.state === "running" ? recent.find((s) => s.name === runName(name, labels.run))?.labels : labels)?.attempt)
  const draw = () => {
    timer = clearTimeout(timer)
    const shown = recent.filter((s) => inner.isShown || !innerNames.has(s.name)).slice(0, RECENT_SHOWN)
    refill(list, shown.length ? table("Recently written", shown, { Stream: (s) => streamLink(s.name),
      Title: shown.some((s) => s.labels?.title) && titleLink,
      "Last write": (s) => relative(s.last_write_at), Size: (s) => bytes(s.size_bytes),
      State: (s) => [stateBadge(s), attemptOf(s)] })
      : empty("No streams", "New streams appear here."),
    innerNames.size > 0 && innerSwitch(draw),
    isPartial && h("p.bar.muted", "There are many streams, so the list can lack writes from before you opened this page."))
  }
  const receive = ({ kind, data }) => {
    if (kind === "lost") return
    if (kind === "listing") {
      const last = data.streams.at(-1)?.name ?? ""
      recent = [...data.streams, ...recent.filter((s) => data.next && s.name > last)]
    } else recent = [...recent.filter((s) => s.name !== data.name), ...(kind === "stream" ? [data] : [])]
    recent = recent.map((s) => [writtenAt(s), s]).sort(([a], [b]) => b - a).map(([, s]) => s)
    // An answer stays inner after its log has left the list. Inner streams do not displace the others.
    const found = findInner(recent), isInner = (s) => found.has(s.name) || innerNames.has(s.name)
    const inside = recent.filter(isInner).slice(0, RECENT_KEPT)
    const kept = new Set([...inside, ...recent.filter((s) => !isInner(s)).slice(0, RECENT_KEPT)])
    recent = recent.filter((s) => kept.has(s))
    innerNames = new Set(inside.map((s) => s.name))
    timer ??= setTimeout(draw, kind === "listing" ? 0 : 500)
  }
  followFolder(query, signal, (event) => {
    isLive = event.kind !== "lost"
    if (event.kind === "listing") isPartial ??= Boolean(event.data.next)
    query.limit = 1000
    receive(event)
  })
  // update reports errors in the card, because Home must show the state of a cluster without a quorum.
  const update = () => {
    if (isLive) return draw()
    isLoading ||= getStreams({ prefix, limit: 1000 }).then((data) => isLive || receive({ kind: "listing", data }),
      (error) => refill(list, empty("The streams are not available", error.message))).finally(() => (isLoading = false))
  }
  return { element: card("Recently written", list), update }
}

function numbers(overview) {
  const now = overview.history.at(-1) ?? {}
  return h("dl.card.numbers", Object.entries({
    Streams: number(overview.streams),
    Stored: bytes(overview.stored_bytes),
    "Appends per second": number(now.appends_per_second),
    "Live readers": number(now.live_readers),
    "Append latency, p99": duration(now.p99_seconds),
    "Last backup": relative(overview.backups[0]?.taken_at) ?? (overview.missing.length ? "Unknown" : "Never"),
  }).map(([name, value]) => h("div", h("dt", name), h("dd", value ?? "–"))))
}

function firstSteps() {
  const type = "-H 'Content-Type: application/json'", message = `'{"text":"Hello"}'`
  const name = `${creatablePrefix()}hello`, word = (name.startsWith("-") ? "-- " : "") + quote(name)
  const target = `--url ${activeOrigin}${session.base_path}${session.auth_required ? ' --token "$KEY"' : ""}`
  const examples = {
    curl: [curl(name, ["-X PUT", type]), curl(name, [type, `-d ${message}`]),
      curl(name, ["-N"], "?offset=-1&live=sse")].map((words) => words.join(" ")),
    JavaScript: [`const url = "${activeOrigin}${streamPath(name)}"`,
      `const headers = { "Content-Type": "application/json"${
        session.auth_required ? ", Authorization: `Bearer ${key}`" : ""} }`,
      'await fetch(url, { method: "PUT", headers })',
      `await fetch(url, { method: "POST", headers, body: ${message} })`,
      'console.log(await (await fetch(url + "?offset=-1", { headers })).json())'],
    CLI: [`create ${target} --content-type json ${word}`, `append ${target} ${word} ${message}`, `tail ${target} ${word}`]
      .map((command) => `mainstem stream ${command}`),
  }
  const code = h("div"), show = (language) => fill(code, snippet(examples[language].join("\n")))
  show("curl")
  const languages = choice("Language", Object.keys(examples), show)
  const actions = [may("append") && button("Produce sample data", produceSamples),
    button("Create stream", () => createStream(name), "primary")]
  return [h("section.card.empty", h("h2", "Create your first stream"),
    h("p", "A stream is a log with a URL. Writers append messages, and readers receive them live."),
    h("div.row", actions)), card("Or start with code", body(languages, code))]
}

// produceSamples writes orders and an AI response for half a minute. The streams expire after an hour.
async function produceSamples() {
  const type = { "Content-Type": "application/json" }, pick = (...all) => all[Math.floor(Math.random() * all.length)]
  const orders = `${creatablePrefix()}samples/orders`, tokens = `${creatablePrefix()}samples/answer`
  for (const name of [orders, tokens]) await write("PUT", name, { ...type, "Stream-TTL": 3600 })
  go(`#/stream/${orders}`)
  toast("The console writes sample data for half a minute.")
  const answer = "A model writes its response as many small tokens. Each token is one message of this stream, and " +
    "the text view joins them as they arrive. A reader that loses its connection continues at its last offset. " +
    "It receives each token exactly once, also if a node fails while the model is still writing.\n\n"
  for (const [i, delta] of answer.split(/(?= )/).entries()) {
    await write("POST", orders, type, JSON.stringify({ order: 1001 + i,
      status: pick("placed", "paid", "shipped"), city: pick("Lisbon", "Osaka", "Nairobi", "Toronto"),
      total: Math.round(Math.random() * 20_000) / 100 }))
    await write("POST", tokens, type, JSON.stringify({ type: "text-delta", delta }))
    await sleep(500)
  }
}
