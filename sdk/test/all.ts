// Runs all tests in one process, with one cluster. The last file kills its leader.
import "./writer.test.ts"
import "./reader.test.ts"
import "./access.test.ts"
import "./positions.test.ts"
import "./folders.test.ts"
import "./adapters.test.ts"
import "./package.test.ts"
import "./frameworks.test.ts"
