// Repeats recorded calls in the engine that runs this file. `modules/vm/tests/vm/golden.rs` defines
// the records.
import { fromHex, toHex } from "../../web/explorer/shared/bytes.js";
import { call } from "../../web/explorer/agreements/module.js";

/** @typedef {{ isEqual: boolean, lines: string[] }} Report */

/**
 * Reports each answer or fuel that differs from its record, and then the counts.
 * @param {[path: string, text: string][]} files
 * @returns {Promise<Report>}
 */
export async function compare(files) {
  /** @type {Map<string, number>} */
  const outcomes = new Map();
  const lines = [];
  let modules = 0;
  for (const [path, text] of files) {
    /** @type {WebAssembly.Module | undefined} */
    let module;
    for (const [index, line] of text.split(/\r?\n/).entries()) {
      const [kind, ...fields] = line.split(" ");
      if (kind === "stored") {
        module = await WebAssembly.compile(fromHex(fields[0]));
        modules += 1;
      } else if (kind === "call" && module) {
        const [name, fuel, input, ...expected] = fields;
        const entry = name === "step" ? "step" : "describe";
        const { output, fuelUsed } = await call(module, entry, fromHex(input), +fuel);
        const isFault = typeof output === "string";
        const actual = `${fuelUsed} ${isFault ? output : toHex(output)}`;
        if (actual !== expected.join(" ")) {
          lines.push(`${path}:${index + 1}: recorded ${expected.join(" ")}, V8 gives ${actual}`);
        }
        const outcome = isFault ? output : "answer";
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
      }
    }
  }
  if (outcomes.size === 0) return { isEqual: false, lines: ["the files contain no calls"] };
  const isEqual = lines.length === 0;
  const counts = [...outcomes].map(([outcome, count]) => `${outcome} ${count}`).join(", ");
  lines.push(`${isEqual ? "equal" : "FAILED"}: ${modules} modules; ${counts}`);
  return { isEqual, lines };
}
