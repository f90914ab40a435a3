// Rules for new files in JavaScript and TypeScript; tsc checks their types.
import { createRequire } from "node:module";

// The rules are installed below target/, not beside this file.
const load = createRequire(`${process.cwd()}/target/tools/javascript/package.json`);
const { configs } = load("@eslint/js");
/** @type {object[]} */
const typescript = load("typescript-eslint").configs.strict;

/** @type {unknown[]} */
const rules = [
  configs.recommended,
  ...typescript.map((config) => ({ ...config, files: ["**/*.ts"] })),
  // Names that do not exist are found by tsc.
  { rules: { eqeqeq: "error", "no-undef": "off", "no-var": "error", "prefer-const": "error" } },
];
export default rules;
