// check.sh runs ESLint in the root of the repository, so the patterns apply to all projects.
import js from "@eslint/js"
import { defineConfig } from "eslint/config"
import ts from "typescript-eslint"

export default defineConfig({ ignores: ["**/dist", "**/.next", "**/next-env.d.ts"] }, js.configs.recommended, {
  files: ["**/*.ts", "**/*.tsx"],
  extends: [ts.configs.recommendedTypeChecked],
  languageOptions: { parserOptions: { projectService: true } },
  rules: {
    "@typescript-eslint/no-floating-promises": [
      "error",
      { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: ["describe", "it"] }] },
    ],
  },
})
