import { setTimeout as sleep } from "node:timers/promises"
import type { Entry, Token } from "../streams.ts"

export interface Model {
  name: string | null
  answer: (history: Entry[], signal: AbortSignal) => AsyncIterable<Token>
}

interface Chunk {
  choices?: { delta?: { content?: string | null }; finish_reason?: string | null }[]
  error?: { message: string }
}

/** Uses any server with the Chat Completions API of OpenAI. */
export function openAiModel(baseUrl: string, name: string, apiKey?: string): Model {
  const url = `${baseUrl.replace(/\/+$/, "")}/chat/completions`
  const headers = { "Content-Type": "application/json", ...(apiKey && { Authorization: `Bearer ${apiKey}` }) }

  async function* answer(history: Entry[], signal: AbortSignal) {
    const messages = history.map(({ role, text }) => ({ role, content: text }))
    const body = JSON.stringify({ model: name, messages, stream: true })
    const response = await fetch(url, { method: "POST", headers, body, signal })
    if (!response.ok || !response.body) {
      await response.body?.cancel()
      throw new Error(`The model responded with ${response.status}. Check the variables that begin with OPENAI_.`)
    }
    let finished = false
    for await (const line of linesOf(response.body)) {
      if (!line.startsWith("data:")) continue
      if (line.slice(5).trim() === "[DONE]") return
      const { choices, error } = JSON.parse(line.slice(5)) as Chunk
      if (error) throw new Error(`The model has failed: ${error.message}`)
      const text = choices?.[0]?.delta?.content
      if (text) yield { text }
      finished ||= !!choices?.[0]?.finish_reason
    }
    if (!finished) throw new Error("The response of the model ended before the answer.")
  }
  return { name, answer }
}

async function* linesOf(body: AsyncIterable<Uint8Array>) {
  const decoder = new TextDecoder()
  let incomplete = ""
  for await (const bytes of body) {
    const lines = (incomplete + decoder.decode(bytes, { stream: true })).split("\n")
    incomplete = lines.pop()!
    yield* lines
  }
}

const script = `I am a **script**, not a language model, so I give this answer to each question. \
Each word goes through Mainstem on its way to you. Try this while I write:

1. **Reload the page.** The answer continues, and no word is missing.
2. **Open a second tab.** Both tabs show the same words at the same time.
3. **Press Stop** in either tab. The model ends on the server.

For real answers, start the application with any server that has the API of OpenAI:

\`\`\`sh
OPENAI_BASE_URL=http://127.0.0.1:11434/v1 OPENAI_MODEL=llama3.2 npm start
\`\`\`
That is the end of the script.`

/** Needs no API key. It is slow enough for a reload in the middle of an answer. */
export const scriptedModel: Model = {
  name: null,
  async *answer(_, signal) {
    for (const text of script.split(/(?<=\s)/)) {
      yield { text }
      await sleep(90, undefined, { signal })
    }
  },
}
