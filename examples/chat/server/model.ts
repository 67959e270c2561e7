import { simulateReadableStream } from "ai"
import { MockLanguageModelV3 } from "ai/test"

const reasoning = "No model is configured, so the best answer is a tour of this application."

const script = `I am a **script**, not a language model. Mainstem stores each word on its way to you. Try this:

1. **Reload the page, or open a second tab.** The answer continues, and no word is missing.
2. **Press Stop** in either tab, or send another message.
3. **Attach a picture, or edit your message.** The chat keeps each version.
4. **Ask for an email.** My tool waits for your approval on any device.

For real answers, start the application with any server that has the API of OpenAI:

\`\`\`sh
OPENAI_BASE_URL=http://127.0.0.1:11434/v1 OPENAI_MODEL=llama3.2 npm start
\`\`\`
That is the end of the script.`

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
}

function chunksOf<Kind extends "text" | "reasoning">(kind: Kind, text: string) {
  const deltas = text.split(/(?<=\s)/).map((delta) => ({ type: `${kind}-delta` as const, id: kind, delta }))
  return [{ type: `${kind}-start` as const, id: kind }, ...deltas, { type: `${kind}-end` as const, id: kind }]
}

/** Needs no API key. It is slow enough for a reload in the middle of an answer. */
export const scriptedModel = new MockLanguageModelV3({
  doStream: ({ prompt }) => {
    const last = prompt.at(-1)
    const isQuestion = last?.role === "user"
    const wantsEmail = isQuestion && last.content.some((part) => part.type === "text" && /e-?mail/i.test(part.text))
    const input = JSON.stringify({ subject: "Hello", text: "This email has waited for your approval." })
    const call = { type: "tool-call" as const, toolCallId: crypto.randomUUID(), toolName: "sendEmail", input }
    const tour = [...chunksOf("reasoning", reasoning), ...chunksOf("text", script)]
    const finish = { type: "finish" as const, finishReason: { unified: "stop" as const, raw: "stop" }, usage }
    const chunks = [...(wantsEmail ? [call] : isQuestion ? tour : chunksOf("text", "That is settled.")), finish]
    return Promise.resolve({ stream: simulateReadableStream({ chunks, chunkDelayInMs: 90 }) })
  },
})
