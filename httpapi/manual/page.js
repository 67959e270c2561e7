// The search of the manual. It has the numbers and the steps of docs/search.go, which explains them.
// This script runs before the browser has read the content of the page.
const WORDS_MAX = 8, RESULTS_MAX = 12, EXCERPT_BEFORE = 50, EXCERPT_AFTER = 110
const POINTS_IN_HEADING = 10, POINTS_IN_TOPICS = 16, POINTS_IN_TEXT_MAX = 6, POINTS_FOR_PHRASE = 10

const { docs, suffix } = document.documentElement.dataset
const find = (selector) => document.querySelector(selector)
const input = find("input"), phone = matchMedia("(max-width: 720px)")
let passages

const singular = (word) => word.length > 4 ? word.replace(/s$/, "") : word

function occurrences(text, word) {
  const positions = [], inWord = /[a-z0-9]/
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + word.length)) {
    if (at === 0 || !inWord.test(text[at - 1]) || !inWord.test(word[0])) positions.push(at)
  }
  return positions
}

function pointsOf(passage, words) {
  const [topics, heading, text] = [passage.topics, passage.heading, passage.text].map((part) => part.toLowerCase())
  let sum = 0, isAbout = false
  for (const word of words.map(singular)) {
    let points = Math.min(occurrences(text, word).length, POINTS_IN_TEXT_MAX)
    if (occurrences(heading, word).length) points += POINTS_IN_HEADING
    isAbout ||= points > 0 || !passage.anchor
    if (occurrences(topics, word).length) points += passage.anchor ? 1 : 1 + POINTS_IN_TOPICS
    if (!points) return 0
    sum += points
  }
  if (!isAbout) return 0
  return words.length > 1 && `${heading} ${text}`.includes(words.join(" ")) ? sum + POINTS_FOR_PHRASE : sum
}

// Strings become text nodes, so a query cannot become markup.
function element(tag, properties, ...children) {
  const result = Object.assign(document.createElement(tag), properties)
  result.append(...children)
  return result
}

function excerpt(text, word) {
  const [found] = occurrences(text.toLowerCase(), word), at = found ?? 0, after = found === undefined ? 0 : at + word.length
  const start = text.slice(0, Math.max(0, at - EXCERPT_BEFORE)).lastIndexOf(" ") + 1
  const end = `${text} `.indexOf(" ", Math.min(text.length, after + EXCERPT_AFTER))
  return element("span", {}, start ? "… " : "", text.slice(start, at), element("mark", {}, text.slice(at, after)),
    text.slice(after, end), end < text.length ? " …" : "")
}

function link({ page, anchor, title, heading, text }, word) {
  return element("a", { className: "card", href: `${docs}${page.replace(/\.md$/, suffix)}${anchor && `#${anchor}`}` },
    element("strong", {}, heading ? `${title} › ${heading}` : title), excerpt(text, word))
}

function show(status, links = []) {
  find("#_status").textContent = status
  find("#_results").replaceChildren(...links)
  find("#_results").hidden = !status
  find("article").hidden = Boolean(status)
}

async function search() {
  const query = input.value, words = query.toLowerCase().split(/\s+/).filter(Boolean).slice(0, WORDS_MAX)
  if (!words.length) return show("")
  passages ??= fetch(`${docs}search.json`).then((response) => response.ok ? response.json() : undefined).catch(() => {})
  const all = await passages
  if (!all) passages = undefined
  if (input.value !== query) return
  if (!all) return show("The search cannot load its index. Check the connection to the server, and type again.")
  const best = all.map((passage) => ({ passage, points: pointsOf(passage, words) })).filter(({ points }) => points)
    .sort((a, b) => b.points - a.points).slice(0, RESULTS_MAX)
  show(best.length ? `The best results for “${query}”` : `No page has “${query}”. Try fewer or shorter words.`,
    best.map(({ passage }) => link(passage, singular(words[0]))))
  scrollTo(0, 0)
}

function endSearch() {
  input.value = ""
  show("")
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
  if (!ctrlKey && !metaKey && followed?.pathname === location.pathname && followed.id !== "_skip") endSearch()
})
input.addEventListener("input", search)
input.hidden = false
phone.onchange = () => (find("#_pages").open = !phone.matches)
phone.onchange()
if (!phone.matches) find("#_sidebar").scrollTop = (find("[aria-current]")?.offsetTop ?? 0) - innerHeight * 0.7
