// @tier release
// Checks the types of each example in TypeScript on the pages of the package. examples.test.ts runs the examples.
import assert from "node:assert/strict"
import { it } from "node:test"
import ts from "typescript"
import { compileExamples } from "./manual.ts"

it("the examples of the manual have no type errors", () => {
  const { program, host } = compileExamples()
  const errors = program.getRootFileNames().flatMap((name) => {
    const file = program.getSourceFile(name)
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]
  })
  assert.equal(ts.formatDiagnostics(errors, host), "")
})
