// Writes the references of the package, for make docs.
import { writeFileSync } from "node:fs"
import { readDeclarations } from "./declarations.ts"
import { docs, renderPages } from "./pages.ts"

for (const [name, text] of renderPages(readDeclarations())) writeFileSync(new URL(name, docs), text)
