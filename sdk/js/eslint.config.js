// check.sh runs ESLint in the root of the repository, so the patterns apply to all projects.
import js from "@eslint/js"
import { defineConfig } from "eslint/config"
import ts from "typescript-eslint"

// The forms that hide several steps in one line.
const hiddenSteps = [
  { selector: "SequenceExpression", message: "Give each step its own statement." },
  {
    selector: "VariableDeclarator[id.type='ArrayPattern'][init.type='ArrayExpression']",
    message: "Declare each variable in its own statement.",
  },
  {
    selector: "AssignmentExpression[left.type='ArrayPattern'][right.type='ArrayExpression']",
    message: "Give each assignment its own statement.",
  },
  { selector: "CallExpression > AssignmentExpression", message: "Assign the value before the call." },
  // `return (value ??= create())` is one step, and so is the condition of a loop that takes the next value.
  {
    selector: [
      "ReturnStatement > AssignmentExpression[operator='=']",
      "ReturnStatement > UnaryExpression > AssignmentExpression",
      ":matches(AwaitExpression, YieldExpression, IfStatement, UnaryExpression[operator='!']) > AssignmentExpression",
      "CallExpression > MemberExpression > AssignmentExpression",
    ].join(", "),
    message: "Assign the value before you use it.",
  },
]

export default defineConfig(
  { ignores: ["**/dist", "**/.next", "**/next-env.d.ts"] },
  js.configs.recommended,
  {
    files: ["**/*.ts", "**/*.tsx"],
    extends: [ts.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      "@typescript-eslint/no-floating-promises": [
        "error",
        { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: ["describe", "it"] }] },
      ],
    },
  },
  // Type-aware rules take minutes on the tests.
  { files: ["sdk/js/test/**"], extends: [ts.configs.disableTypeChecked] },
  // These scripts use the globals of Node.js, and their tests run each line.
  { files: ["test/applications/**/*.mjs"], rules: { "no-undef": "off" } },
  {
    files: ["sdk/js/src/**/*.ts"],
    rules: { "no-restricted-syntax": ["error", ...hiddenSteps], "no-multi-assign": "error" },
  },
)
