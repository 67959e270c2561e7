// The search of the manual. A passage needs only one of the words, and rare words count more than common ones.
// This script runs before the browser has read the content of the page.
const WORDS_MAX = 8, RESULTS_MAX = 12, EXCERPT_BEFORE = 50, EXCERPT_AFTER = 110
const RESULTS_OF_PAGE_MAX = 4 // A reference with many similar headings must not hide the guides.
const POINTS_IN_HEADING = 10, POINTS_IN_TOPICS = 16, POINTS_IN_NAME = 12, POINTS_IN_TEXT_MAX = 6, POINTS_FOR_PHRASE = 10
const LONG_TEXT = 2000 // Occurrences in a longer text count less, because a long table mentions almost any word.

const { docs, suffix } = document.documentElement.dataset
const find = (selector) => document.querySelector(selector)
const input = find("input"), phone = matchMedia("(max-width: 720px)")
let passages

const fold = (text) => text.replace(/[^a-zA-Z0-9]/g, " ").toLowerCase()
const wordsOf = (query) => query.split(/\s+/).map((field) => fold(field).trim()).filter(Boolean).slice(0, WORDS_MAX)
const singular = (word) => word.length > 4 ? word.replace(/s$/, "") : word
const stemOf = (word) => word.replace(/([a-z]{4,}?)(?:ations?|ions?|ments?|ings?|ity|ies|ed|es|e|y|s)$/, "$1")

function occurrences(text, word) {
  const positions = []
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + word.length)) {
    if (at === 0 || text[at - 1] === " ") positions.push(at)
  }
  return positions
}

function pointsOf({ anchor, name, folded: [topics, heading, text] }, terms) {
  const perPoint = 1 + Math.floor(text.length / LONG_TEXT)
  let isAbout = false
  const all = terms.map((word) => {
    let points = Math.min(Math.ceil(occurrences(text, word).length / perPoint), POINTS_IN_TEXT_MAX)
    if (occurrences(heading, word).length) points += POINTS_IN_HEADING
    isAbout ||= points > 0 || !anchor
    if (occurrences(topics, word).length) points += anchor ? 1 : 1 + POINTS_IN_TOPICS
    if (!anchor && name.includes(stemOf(word))) points += POINTS_IN_NAME
    return points
  })
  return isAbout ? all : []
}

function score(all, words) {
  const terms = words.flatMap((word) => [singular(word), stemOf(word)]) // An exact match scores for both.
  const points = all.map((passage) => pointsOf(passage, terms))
  const counts = terms.map((_, w) => points.filter((row) => row[w]).length)
  return all.map((passage, i) => {
    let sum = 0, weights = 0, heaviest = 0, rarest
    for (const [w, n] of points[i].entries()) {
      if (!n) continue
      const weight = 32 - Math.clz32(all.length / counts[w])
      sum += n * weight
      weights += weight
      if (weight > heaviest) [heaviest, rarest] = [weight, terms[w]]
    }
    const [, heading, text] = passage.folded
    if (words.length > 1 && `${heading} ${text}`.includes(words.join(" "))) sum += POINTS_FOR_PHRASE * weights
    return { passage, points: sum * weights, rarest }
  }).filter(({ points }) => points)
}

// A page's nth result keeps 1/n of its points, so several pages reach the top.
function rank(results) {
  const byPoints = (a, b) => b.points - a.points, ofPage = new Map()
  return results.sort(byPoints).flatMap((result) => {
    const n = (ofPage.get(result.passage.page) ?? 0) + 1
    ofPage.set(result.passage.page, n)
    return n <= RESULTS_OF_PAGE_MAX ? { ...result, points: Math.floor(result.points / n) } : []
  }).sort(byPoints).slice(0, RESULTS_MAX)
}

// Strings become text nodes, so a query cannot become markup.
function element(tag, properties, ...children) {
  const result = Object.assign(document.createElement(tag), properties)
  result.append(...children)
  return result
}

function excerpt(text, word) {
  const [found] = occurrences(fold(text), word), at = found ?? 0, after = found === undefined ? 0 : at + word.length
  const start = text.slice(0, Math.max(0, at - EXCERPT_BEFORE)).lastIndexOf(" ") + 1
  const end = `${text} `.indexOf(" ", Math.min(text.length, after + EXCERPT_AFTER))
  return element("span", {}, start ? "… " : "", text.slice(start, at), element("mark", {}, text.slice(at, after)),
    text.slice(after, end), end < text.length ? " …" : "")
}

function link({ page, anchor, title, heading, text }, word) {
  const href = `${docs}${page.replace(/\.md$/, suffix)}?${new URLSearchParams({ word })}${anchor && `#${anchor}`}`
  return element("a", { className: "card", href },
    element("strong", {}, heading ? `${title} › ${heading}` : title), excerpt(text, word))
}

function show(status, links = []) {
  find("#_status").textContent = status
  find("#_results").replaceChildren(...links)
  find("#_results").hidden = !status
  find("article").hidden = Boolean(status)
}

async function loadPassages() {
  const all = await (await fetch(`${docs}search.json`)).json()
  // name has the words of the page's file name and title. A page about a word ranks above pages that list it as a topic.
  return all.map((passage) => ({ ...passage, folded: [passage.topics, passage.heading, passage.text].map(fold),
    name: fold(`${passage.page.replace(/^.*\/|\.md$/g, "")} ${passage.title}`).split(" ").map(stemOf) }))
}

// The entry of the browser's history keeps the query and the reader's place in the article, for Back and for Escape.
async function search() {
  const query = input.value
  if (!query.trim()) return showArticle()
  history.replaceState({ query, place: history.state?.place ?? scrollY }, "")
  if (location.protocol === "file:") return show("The search needs a web server. Without one, run: mainstem docs WORD")
  const all = await (passages ??= loadPassages().catch(() => {}))
  if (!all) passages = undefined
  if (input.value !== query) return
  if (!all) return show("The search cannot load its index. Check the connection to the server, and type again.")
  const links = rank(score(all, wordsOf(query))).map(({ passage, rarest }) => link(passage, rarest))
  show(links.length ? `The best results for “${query}”` : `No page has “${query}”. Try other or shorter words.`, links)
  scrollTo(0, 0)
}

function showArticle() {
  show("")
  if (!history.state) return
  scrollTo(0, history.state.place)
  history.replaceState(null, "")
}

function endSearch() {
  input.value = ""
  showArticle()
}

function resumeSearch() {
  input.value = history.state?.query ?? ""
  search()
}

// The link of a result names a word. In a long section, its paragraph or row can be far below the heading.
function showWord() {
  const word = new URLSearchParams(location.search).get("word")
  if (!word) return
  history.replaceState(history.state, "", location.pathname + location.hash)
  const blocks = [...document.querySelectorAll("article :is([id], p, li, tr, pre)")], start = find("article :target") ?? blocks[0]
  const found = blocks.slice(blocks.indexOf(start)).find((block) => block.id && block !== start || occurrences(fold(block.textContent), word).length)
  if (!found || found.id) return // It is a heading: the one of the link, or the next.
  found.classList.add("found")
  if (found.getBoundingClientRect().bottom > innerHeight) found.scrollIntoView({ block: found.offsetHeight < innerHeight ? "center" : "start" })
}

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return
  const stops = [input, ...document.querySelectorAll("#_results a")], at = stops.indexOf(event.target)
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
  if (event.key === "/" && event.target !== input) input.focus()
  else if (event.key === "Escape" && input.value) endSearch()
  else if (event.key === "Enter" && at === 0) search().then(() => find("#_results a")?.click())
  else if (step && at >= 0) stops[at + step]?.focus()
  else return
  event.preventDefault()
})

// A link to a section of this page needs the article again.
addEventListener("click", ({ target, ctrlKey, metaKey }) => {
  const followed = target.closest("a")
  if (!ctrlKey && !metaKey && followed?.pathname === location.pathname && !followed.matches("#_skip, #_results a")) endSearch()
})
addEventListener("DOMContentLoaded", () => history.state && resumeSearch())
addEventListener("popstate", () => location.hash === "#_content" || resumeSearch())
addEventListener("load", showWord)
input.addEventListener("input", search)
input.hidden = false
phone.onchange = () => (find("#_pages").open = !phone.matches)
phone.onchange()
if (!phone.matches) find("#_sidebar").scrollTop = (find("[aria-current]")?.offsetTop ?? 0) - innerHeight * 0.7
