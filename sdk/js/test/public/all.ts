// Runs the tests that use only public names, in one process and with one cluster. The next release runs this folder
// unchanged, with its own src and test/times.ts. test/layout.test.ts checks that the folder imports nothing else.
import "./untracked.ts"
import "./cluster.ts"

// Node.js ends as soon as the tests that it knows have ended. With a static import, a file that needs no cluster would
// run while the nodes start, and the process could end successfully without any other test.
await import("./files.ts")
