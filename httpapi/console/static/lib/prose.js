// @ts-check
// The server's advice, which has commands in backticks and links to the manual.
import { h } from "./dom.js"

/**
 * link leads to a page of the manual on this node. The targets are those of runbooks, or paths from findings.
 * @type {(...textAndTarget: string[]) => Element}
 */
const link = (text, target) => h("a", { href: new URL(target, `${location.origin}/docs/runbooks/`), target: "_blank" }, text)

/** @param {string} text */
export const inline = (text) => text.replaceAll("**", "").split(/(\[[^\]]+\]\([\w./#-]+\)|`[^`]*`|\bdocs\/[\w/-]+\.md)/)
  .map((part, i) => i % 2 === 0 ? part : part[0] === "`" ? h("code", part.slice(1, -1))
    : part[0] === "[" ? link(...part.replaceAll("`", "").slice(1, -1).split("](")) : link(part, `/${part}`))
