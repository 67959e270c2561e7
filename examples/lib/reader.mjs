const plainFetch = globalThis.fetch

// resumingFetch is a fetch for the readers of the official client, in browsers and in Node.js.
// After a broken response, the client reconnects and receives all data without gaps or duplicates. The function may also
// replace globalThis.fetch: it does not change responses other than reads of streams.
export async function resumingFetch(input, init) {
  const response = await plainFetch(input, init)
  if (response.status !== 200 || !response.body) return response
  const live = /[?&]live=sse(&|$)/.test(input.url ?? input)
  if (live && response.headers.get("Content-Type")?.startsWith("text/event-stream")) {
    const body = endOnError(response.body, init?.signal ?? input.signal)
      .pipeThrough(new TextDecoderStream())
      .pipeThrough(completePairs())
      .pipeThrough(new TextEncoderStream())
    return Object.defineProperty(new Response(body, response), "url", { value: response.url })
  }
  // The client repeats a read if fetch fails, but not if the body fails later.
  if (response.headers.has("Stream-Next-Offset")) await response.clone().arrayBuffer()
  return response
}

// endOnError returns a stream that ends normally when body fails. An abort remains an error.
function endOnError(body, signal) {
  const reader = body.getReader()
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await reader.read().catch((error) => {
        if (signal?.aborted) throw error
        return { done: true }
      })
      if (done) controller.close()
      else controller.enqueue(value)
    },
    cancel: (reason) => reader.cancel(reason).catch(() => {}),
  })
}

// completePairs delays a data event until its control event is complete, because the client takes
// its next offset from the control event. It drops an incomplete pair. Mainstem ends lines with LF.
function completePairs() {
  let pair = ""
  let line = ""
  let control = false
  return new TransformStream({
    transform(text, controller) {
      const lines = text.split("\n")
      lines[0] = line + lines[0]
      line = lines.pop()
      for (const complete of lines) {
        pair += `${complete}\n`
        if (complete === "event: control") control = true
        if (complete !== "" || !control) continue
        controller.enqueue(pair)
        pair = ""
        control = false
      }
    },
  })
}
