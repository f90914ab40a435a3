// Range proof: verifies a report or a bare proof, and shows its document and its readings.
//
// Invariant: the page shows only the result of the verifier, and never parses the file itself.

import { announce, el, empty, replace, svg, table } from "../shared/dom.js";
import { bytes, untrusted, whole } from "../shared/words.js";
import { contentForm } from "../verify/content.js";
import { trustPanel } from "../verify/trust.js";
import { readTrust, verifier } from "../verify/verifier.js";

/** @typedef {{time: string, committed: string, text: string}} Row */
/** @typedef {{tag: string, attributes: string[][], children: (Tree | string)[]}} Tree */
/**
 * @typedef {object} ProvenRange
 * @property {string} issuer
 * @property {string} stream
 * @property {[from: number, to: number]} span
 * @property {string | null} id of a report
 * @property {Tree} document
 * @property {string} style
 * @property {Row[]} readings
 */

/** The verifier takes 64 MiB, with the committee. Each report is smaller. */
export const FILE_BYTES_MAX = 62 << 20;
const PAGE = 25;
const TEXT_CHARS_MAX = 200;
const COLUMNS = [["Time stated by the device", ""], ["Reading", "wide"], ["Committed", ""]];

export const rangeVerifier = () => verifier("/explorer/report.wasm");

/** @param {HTMLElement} page */
export function completeness(page) {
  const file = el("input", { type: "file", onchange: show });
  const committee = el("input", { type: "file", onchange: show });
  const result = el("div", { class: "view" });
  let newest = 0;

  async function show() {
    const own = ++newest;
    const [chosen] = file.files;
    replace(result, chosen ? el("p", { class: "empty" }, "Verifying …") : help());
    if (!chosen) return;
    const [trusted] = committee.files;
    const content = await verifyFile(chosen, trusted)
      .then((proven) => report(proven, trusted?.name), notVerified);
    if (own !== newest) return;
    replace(result, content);
    announce(result.querySelector("h3").textContent);
  }

  page.addEventListener("dragover", (event) => event.preventDefault());
  page.addEventListener("drop", (event) => {
    if (event.target === committee || !event.dataTransfer?.files.length) return;
    event.preventDefault();
    file.files = event.dataTransfer.files;
    show();
  });
  replace(page,
    el("div", { class: "title" }, el("h1", {}, "Range proof"),
      el("span", { class: "lead" }, "Verify a report, or the proof of a complete log")),
    el("section", { class: "panel" }, el("div", { class: "inside" },
      el("label", { class: "note" }, "Select or drop the file; it stays in this browser", file))),
    result,
    trustPanel(committee, "weft verify FILE --committee genesis.toml"));
  show();
}

const help = () => empty("No range proof", "The page of a counted stream offers such a file.",
  el("p", {}, "So does ", el("code", {}, "weft proof STREAM --out report.html")));

/**
 * @param {File} file
 * @param {File} [committee]
 */
async function verifyFile(file, committee) {
  if (file.size > FILE_BYTES_MAX) {
    throw new Error(`${file.name} is larger than ${bytes(FILE_BYTES_MAX)}; use \`weft verify\`.`);
  }
  const [{ trusted }, content] = await Promise.all([readTrust(committee), file.arrayBuffer()]);
  return verifyRange(trusted, new Uint8Array(content));
}

/**
 * @param {Uint8Array} trusted
 * @param {Uint8Array} file
 * @returns {Promise<ProvenRange>}
 */
export async function verifyRange(trusted, file) {
  const { proven, refused } = (await rangeVerifier()).call("weft_range", [trusted, file]);
  if (refused) throw new Error(`${refused[0].toUpperCase()}${refused.slice(1)}.`);
  return proven;
}

/** @param {Error} error */
export const notVerified = (error) =>
  el("div", { class: "verdict bad" }, el("h3", {}, "✗ Not verified"), el("p", {}, error.message));

/**
 * The statement of a valid proof with its summary, and the readings.
 * @param {ProvenRange} proven
 * @param {string} [source] of the trusted committee
 */
export function report(proven, source = "this node") {
  const { readings, id } = proven;
  const count = `${whole(readings.length)} ${readings.length === 1 ? "reading" : "readings"}`;
  // Not green, because a genuine record can still show a failure.
  const verdict = el("div", { class: "verdict panel" },
    el("h3", {}, `${count} verified in this browser`),
    el("p", {}, id && "The report is unchanged. ",
      `The document below is computed from the proof, under the committee from ${source}.`));
  const sheet = el("div", {});
  const root = sheet.attachShadow({ mode: "open" });
  const style = new CSSStyleSheet();
  style.replaceSync(proven.style);
  root.adoptedStyleSheets = [style];
  root.append(build(proven.document, el));
  return [verdict, sheet, readings.length > 0 && el("section", { class: "panel" },
    el("header", {}, el("h2", {}, "Proven readings")), contentForm(readings),
    ...pagedTable(readings))];
}

/**
 * @param {Tree | string} node
 * @param {typeof el} inherited makes an element in the namespace of the parent
 * @returns {Element | string}
 */
function build(node, inherited) {
  if (typeof node === "string") return node;
  const make = node.tag === "svg" ? svg : inherited;
  return make(node.tag, Object.fromEntries(node.attributes),
    node.children.map((child) => build(child, make)));
}

/** @param {string} text */
const excerpt = (text) =>
  el("code", {}, untrusted(text.slice(0, TEXT_CHARS_MAX)), text.length > TEXT_CHARS_MAX && "…");

/** @param {Row[]} readings */
function pagedTable(readings) {
  const [rows, place] = [el("div", {}), el("span", { class: "note" })];
  let first = 0;
  /** @type {(label: string, step: number) => HTMLButtonElement} */
  const turn = (label, step) =>
    el("button", { class: "button", type: "button", onclick: () => show(first + step) }, label);
  const [earlier, later] = [turn("Earlier", -PAGE), turn("Later", PAGE)];
  /** @param {number} from */
  function show(from) {
    first = from;
    const shown = readings.slice(first, first + PAGE);
    replace(rows, table("Proven readings", COLUMNS,
      shown.map((one) => [one.time, excerpt(one.text), one.committed])));
    const end = first + shown.length;
    replace(place, `${whole(first + 1)} to ${whole(end)} of ${whole(readings.length)}`);
    earlier.disabled = first === 0;
    later.disabled = end === readings.length;
  }
  show(0);
  return [rows, el("div", { class: "inside" }, el("div", { class: "row" }, earlier, later, place))];
}
