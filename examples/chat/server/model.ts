import { simulateReadableStream } from "ai"
import { MockLanguageModelV3 } from "ai/test"

const reasoning = "No model is configured, so the best answer is a tour of this application."

const script = `I am a **script**, not a language model. Mainstem stores each word on its way to you. Try this:

1. **Reload the page, or open a second tab.** The answer continues, and no word is missing.
2. **Press Stop** in either tab, or send another message.
3. **Attach a picture, or edit your message.** The chat keeps each version.
4. **Ask for an email.** My tool waits for your approval on any device.
5. **Ask for a long task, and restart the server.** The new server continues it.
6. **Ask for a story.** It reaches the limit of tokens, and Continue adds the rest.

For real answers, start the application with any server that has the API of OpenAI:

\`\`\`sh
OPENAI_BASE_URL=http://127.0.0.1:11434/v1 OPENAI_MODEL=llama3.2 npm start
\`\`\`
That is the end of the script.`

const topics = ["flights", "hotels", "weather", "museums", "restaurants", "day trips"]

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
}

function chunksOf<Kind extends "text" | "reasoning">(kind: Kind, text: string) {
  const deltas = text.split(/(?<=\s)/).map((delta) => ({ type: `${kind}-delta` as const, id: kind, delta }))
  return [{ type: `${kind}-start` as const, id: kind }, ...deltas, { type: `${kind}-end` as const, id: kind }]
}

function callOf(toolName: string, input: object) {
  return { type: "tool-call" as const, toolCallId: crypto.randomUUID(), toolName, input: JSON.stringify(input) }
}

// `step` is the number of tool results since the last user message.
function replyTo(question: string, step: number) {
  if (/long task/i.test(question)) {
    const topic = topics[step]
    if (!topic) return chunksOf("text", "The long task is finished.")
    return [...chunksOf("text", `Step ${step + 1} of ${topics.length}: I am looking into ${topic}.`), callOf("research", { topic })]
  }
  if (step) return chunksOf("text", "That is settled.")
  if (/\bstory/i.test(question)) return chunksOf("text", "Once upon a time, a model had so much to tell that")
  // The package adds this request when the user continues an answer that was cut.
  if (/limit of tokens/.test(question)) return chunksOf("text", " it needed a second response.")
  if (/e-?mail/i.test(question)) return [callOf("sendEmail", { subject: "Hello", text: "This email has waited for your approval." })]
  return [...chunksOf("reasoning", reasoning), ...chunksOf("text", script)]
}

/** Needs no API key. It is slow enough for a reload in the middle of an answer. */
export const scriptedModel = new MockLanguageModelV3({
  doStream: ({ prompt }) => {
    const index = prompt.map(({ role }) => role).lastIndexOf("user")
    const question = prompt[index]
    const text = question?.role === "user" ? question.content.map((part) => (part.type === "text" ? part.text : "")).join("") : ""
    const step = prompt.slice(index + 1).filter(({ role }) => role === "tool").length
    const unified = /\bstory/i.test(text) ? ("length" as const) : ("stop" as const)
    const finish = { type: "finish" as const, finishReason: { unified, raw: unified }, usage }
    const chunks = [...replyTo(text, step), finish]
    return Promise.resolve({ stream: simulateReadableStream({ chunks, chunkDelayInMs: 90 }) })
  },
})
