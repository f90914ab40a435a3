// Repeats recorded calls in Node.js or in Chromium, and fails if an answer or the fuel differs.
//
//     node compare.mjs RECORDS..
//     node compare.mjs --chromium=V8_FLAG RECORDS..
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { compareInChromium } from "./chromium.mjs";
import { compare } from "./records.mjs";

const { values, positionals } =
  parseArgs({ options: { chromium: { type: "string" } }, allowPositionals: true });
/** @type {[string, string][]} */
const files = positionals.map((path) => [path, readFileSync(path, "utf8")]);
const { isEqual, lines } =
  await (values.chromium ? compareInChromium(files, values.chromium) : compare(files));
console.log(lines.join("\n"));
process.exitCode = isEqual ? 0 : 1;
