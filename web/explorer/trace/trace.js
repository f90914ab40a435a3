// Trace file: verifies a file of `weft trace --out` in the browser, and shows its events.
//
// Invariant: no request contains any part of the file. The page shows only the result of the
// verifier, and never parses the file itself.

import { announce, el, empty, facts, panel, replace } from "../shared/dom.js";
import { counted, intervals, timelines, when } from "./journey.js";
import { trustPanel } from "../verify/trust.js";
import { readTrust, verifier } from "../verify/verifier.js";
import { bytes, whole } from "../shared/words.js";

/** @typedef {import("./journey.js").Trace} Trace */
/**
 * @typedef {object} Verification
 * @property {Trace | null} trace
 * @property {string[]} faults
 * @property {import("./journey.js").Batch[]} batches
 * @property {string[]} notes
 */
/**
 * @typedef {object} Result
 * @property {string} genesis
 * @property {string} label
 * @property {string} not_covered
 * @property {Verification} verification
 */

const MODULE = "/explorer/trace.wasm";
/** The verifier takes 64 MiB, with the committee. */
const FILE_BYTES_MAX = 60 << 20;
/** A list of faults or notes counts its further lines. */
const LINES_MAX = 10;

/** @param {HTMLElement} page */
export function trace(page) {
  const file = el("input", { type: "file", onchange: show });
  const committee = el("input", { type: "file", onchange: show });
  const result = el("div", { class: "view" });
  let newest = 0;

  async function show() {
    const own = ++newest;
    const [chosen] = file.files;
    replace(result, chosen ? el("p", { class: "empty" }, "Verifying …") : help());
    if (!chosen) return;
    const content = await verify(chosen, committee.files[0]).catch((error) =>
      el("div", { class: "verdict bad" }, el("h3", {}, "✗ Not verified"), lines([error.message])));
    if (own !== newest) return;
    replace(result, content);
    announce(result.querySelector("h3").textContent);
  }

  replace(page,
    el("div", { class: "title" }, el("h1", {}, "Trace"),
      el("span", { class: "lead" }, "Where goods came from, and where they went")),
    el("section", { class: "panel" }, el("div", { class: "inside" },
      el("label", { class: "note" }, "Trace file; it stays in this browser", file))),
    result,
    trustPanel(committee, "weft verify FILE.trace --committee genesis.toml"));
  show();
}

const help = () => empty("No trace file", "Events are private, so this node has none.",
  el("p", {}, "A company saves a file with ", el("code", {}, "weft trace LOT --out FILE.trace")));

/**
 * @param {File} file
 * @param {File} [committee]
 */
async function verify(file, committee) {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`${file.name} is larger than ${bytes(FILE_BYTES_MAX)}; use \`weft verify\`.`);
  }
  const [{ call }, { trusted }, content] =
    await Promise.all([verifier(MODULE), readTrust(committee), file.arrayBuffer()]);
  const { proven, refused } = call("weft_trace", [trusted, new Uint8Array(content)]);
  if (refused) throw new Error(`${file.name}: ${refused}`);
  return report(proven, committee?.name ?? "this node");
}

/**
 * @param {Result} result
 * @param {string} source of the trusted committee
 */
function report(result, source) {
  const { trace: traced, batches, notes } = result.verification;
  const inside = (/** @type {unknown} */ content) => el("div", { class: "inside" }, content);
  const remarks = notes.length > 0
    && panel("Notes of the author", "not covered by proofs", inside(lines(notes)));
  if (!traced) return [verdict(result), remarks];
  return [
    verdict(result),
    panel(traced.names[traced.item] ?? "Item", null, inside(facts([
      ["Identifier", el("code", {}, traced.item)],
      ["Selection", selection(traced.request), "chosen by the author of the file"],
      ["Trusted genesis", el("code", {}, result.genesis), `${result.label}, from ${source}`],
    ]))),
    traced.warnings.length > 0 && panel("Warnings", null, inside(lines(traced.warnings))),
    remarks,
    timelines(traced, batches),
    ...intervals(traced),
  ];
}

/** @param {Result} result */
function verdict({ verification: { trace: traced, faults }, not_covered: limits }) {
  const events = traced?.events ?? [];
  const all = counted(events.length, "event");
  if (faults.length > 0) {
    const proved = whole(events.filter((event) => event.proved).length);
    return el("div", { class: "verdict bad" }, el("h3", {}, "✗ Invalid trace file"), lines(faults),
      el("p", {}, `${proved} of ${all} below are proved. A changed event can also hide other events`
        + " or change their quantities. Ask for a new file, and open it on its own network."));
  }
  return el("div", { class: "verdict good" },
    el("h3", {}, `✓ ${all} verified in this browser`), el("p", {}, limits));
}

/** @param {Trace["request"]} request */
function selection({ backward, forward, since, until }) {
  const single = backward ? "backward only" : "forward only";
  return [
    backward === forward ? "both directions" : single,
    since !== null && `since ${when(since)}`,
    until !== null && `before ${when(until)}`,
  ].filter(Boolean).join(", ");
}

/** @param {string[]} texts */
const lines = (texts) => el("ul", { class: "lines" },
  texts.slice(0, LINES_MAX).map((text) => el("li", {}, text)),
  texts.length > LINES_MAX && el("li", {}, `and ${whole(texts.length - LINES_MAX)} more`));
