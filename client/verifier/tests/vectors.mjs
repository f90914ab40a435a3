// Runs the access cases of core/tests/data/grants.txt, reports and a trace in the served modules.
//
//     node client/verifier/tests/vectors.mjs

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { bind } from "../../../web/explorer/verify/wasm.js";

/** @param {string} path relative to the repository */
const read = (path) => readFileSync(new URL(`../../../${path}`, import.meta.url));

const { instance } = await WebAssembly.instantiate(read("web/explorer/verifier.wasm"));
const { call } = bind(instance);
const lines = read("core/tests/data/grants.txt").toString().split("\n")
  .map((line) => line.trim().split(/ +/));
const values = new Map(lines.filter(([kind]) => kind === "value").map((line) => [line[1], line]));
/** @param {string} name */
const hex = (name) => (name === "-" ? "" : values.get(name)?.[2] ?? assert.fail(name));
/** @param {string} name */
const address = (name) => values.get(name)?.[3] ?? assert.fail(name);
/** @param {string} names */
const bytes = (names) => Buffer.from(names.split(",").map(hex).join(""), "hex");

const cases = lines.filter(([kind]) => kind === "access");
for (const [, name, expected, handovers, proof, device, requester, grant, ...rest] of cases) {
  const verdict = call("weft_access", [bytes("genesis"), bytes(handovers), bytes(proof),
    address(device), address(requester), hex(grant), ...rest]);
  assert.equal(verdict.proven ? "ok" : verdict.code, expected, name);
}
assert.ok(cases.length > 0);
for (const name of ["weft_state", "weft_access"]) {
  assert.equal(call(name, []).code, "argument");
}

const reporter = bind((await WebAssembly.instantiate(read("web/explorer/report.wasm"))).instance);
for (const name of ["weft_range", "weft_range_append"]) {
  assert.equal(reporter.call(name, []).code, "argument");
}
for (const name of ["report.html", "report-series.html"]) {
  const report = read(`testing/compat/files/${name}`).toString();
  const trusted = read("testing/compat/files/report.toml");
  assert.equal(reporter.call("weft_range", [trusted, report]).refused, undefined);
  assert.ok(report.startsWith(reporter.call("weft_self_check", [report]).proven));
  const forged = report.replace("<dd>-", "<dd>");
  assert.match(reporter.call("weft_range", [trusted, forged]).refused, /was changed/);
}

const tracer = bind((await WebAssembly.instantiate(read("web/explorer/trace.wasm"))).instance);
const committee = read("data/trace/tests/data/committee.toml");
const file = read("data/trace/tests/data/lot.trace").toString();
/** @param {string} text */
const faults = (text) => tracer.call("weft_trace", [committee, text]).proven.verification.faults;
assert.deepEqual(faults(file), []);
assert.match(faults(file.replace("North", "South")).join(), /was changed/);
console.log(`${cases.length} vectors`);
