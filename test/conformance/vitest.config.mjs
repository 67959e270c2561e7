import { defineConfig } from "vitest/config"

// Do not repeat failed tests.
export default defineConfig({
  test: {
    include: ["conformance.test.mjs"],
    testTimeout: Number(process.env.CONFORMANCE_TIMEOUT_MS ?? 5000),
    fileParallelism: false,
    retry: 0,
    reporters: ["./tally.mjs"],
  },
})
