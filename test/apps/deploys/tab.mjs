// A tab of the browser. It keeps each text and status that it has shown.
import { SharedChat } from "@mainstem/sdk/ai-sdk"

globalThis.openTab = (id) => {
  const chat = new SharedChat({ user: null, id, retrySeconds: 240 })
  const [texts, statuses] = [new Set(), new Set()]
  chat.subscribe(({ messages, status }) => {
    statuses.add(status)
    texts.add(messages.slice(1).map(({ parts }) => parts.map((part) => part.text ?? "").join("")).join("|"))
  })
  globalThis.tab = { send: () => chat.send({ text: id }), view: () => JSON.stringify({ ...chat.state, texts: [...texts], statuses: [...statuses] }) }
}
