// Runs all tests in one process, with one cluster.
import "./public/untracked.ts"
import "./public/cluster.ts"

// Node.js ends as soon as the tests that it knows have ended. With a static import, a file that needs no cluster would
// run while the nodes start, and the process could end successfully without any other test.
await import("./files.ts")
