// Runs the tests that the package assistant-stream has for its store in memory, with store.ts in its place.
import { defineConfig } from "vitest/config"

const source = `${import.meta.dirname}/../../../node_modules/assistant-stream/src/resumable`

// These tests need the clock or the limits of the store in memory, or a read that takes no time. So do many tests in
// ResumableStreamContext.test.ts. adapters.test.ts tests the deletion and the superseded producer.
const skipped = "TTL|expir|deadline|max[A-Z]|dispose|superseded producer|ends in-flight reads"

export default defineConfig({
  root: source,
  cacheDir: `${import.meta.dirname}/../../../node_modules/.vite`,
  resolve: {
    alias: [
      { find: /^.*\/InMemoryResumableStreamStore$/, replacement: `${import.meta.dirname}/store.ts` },
      { find: "assistant-stream/resumable", replacement: `${source}/errors.ts` },
    ],
  },
  test: {
    include: ["create*.test.ts", "__tests__/*.test.ts", "stores/InMemory*.test.ts"],
    testNamePattern: new RegExp(`^(?!.*(${skipped}))`),
    server: { deps: { inline: true } },
    testTimeout: 60_000,
    isolate: false,
    maxWorkers: 1,
  },
})
