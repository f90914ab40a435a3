// Rules for new files in JavaScript; tsc checks their types.
import { createRequire } from "node:module";

// The rules are installed below target/, not beside this file.
const load = createRequire(`${process.cwd()}/target/tools/javascript/package.json`);
const { configs } = load("@eslint/js");

/** @type {unknown[]} */
const rules = [
  configs.recommended,
  // Names that do not exist are found by tsc.
  { rules: { eqeqeq: "error", "no-undef": "off", "no-var": "error", "prefer-const": "error" } },
];
export default rules;
