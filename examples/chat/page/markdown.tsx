import Compiled from "markdown-to-jsx/react"
import type { ComponentProps } from "react"

function Link({ href, children }: ComponentProps<"a">) {
  return <a href={href} target="_blank" rel="noreferrer">{children}</a>
}

// The address of a picture can carry the text of the chat to another site, so the page does not load it.
const overrides = { a: Link, img: ({ src, alt }: ComponentProps<"img">) => <Link href={src}>{alt || "Picture"}</Link> }

/** Shows the text of a model. HTML in it stays text. While the text grows, unfinished marks such as ** are hidden. */
export function Markdown({ text, isGrowing }: { text: string; isGrowing: boolean }) {
  const options = { overrides, disableParsingRawHTML: true, forceBlock: true, optimizeForStreaming: isGrowing }
  return <div className="markdown"><Compiled options={{ ...options, wrapper: null }}>{text}</Compiled></div>
}
