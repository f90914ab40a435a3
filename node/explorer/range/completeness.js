// Range proof: verifies a file with all readings of a stream in a span, and shows these readings.
//
// Invariant: the page shows only the result of the verifier, and never parses the file itself.

import { Chart } from "../charts/chart.js";
import { contentForm } from "../verify/content.js";
import { outline } from "../agreements/course.js";
import { announce, el, empty, facts, replace, table } from "../shared/dom.js";
import { counted } from "../trace/journey.js";
import { readingText } from "../agreements/timeline.js";
import { trustPanel } from "../verify/trust.js";
import { readTrust, verifier } from "../verify/verifier.js";
import { accountLink, bytes, moment, span, untrusted, whole } from "../shared/words.js";

/** @import { Reading } from "../agreements/replay.js" */
/** @typedef {[from: number, to: number]} Interval */
/**
 * @typedef {object} ProvenRange
 * @property {string} genesis
 * @property {string} label
 * @property {string} issuer
 * @property {string} stream
 * @property {Interval} span
 * @property {number} commit
 * @property {number} later
 * @property {number} unopened
 * @property {Interval} longest_gap
 * @property {number} largest_delay_ms
 * @property {Interval[]} halts
 * @property {number} halts_since
 * @property {[committed: number, readings: Reading[]][]} leaves
 */

/** The page keeps all readings of a file in memory. */
export const FILE_BYTES_MAX = 32 << 20;
const PAGE = 25;
const COLUMNS = [["Time stated by the device", ""], ["Reading", "wide"], ["Committed", ""]];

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
      el("span", { class: "lead" }, "All readings that an account committed to a stream")),
    el("section", { class: "panel" }, el("div", { class: "inside" },
      el("label", { class: "note" }, "Select or drop the file; it stays in this browser", file))),
    result,
    trustPanel(committee, "weft verify FILE --committee genesis.toml"));
  show();
}

const help = () => empty("No range proof", "The page of a counted stream offers such a file.",
  el("p", {}, "So does ", el("code", {}, "weft proof STREAM --since TIME --until TIME")));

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
  const { proven, refused } = (await verifier()).call("weft_range", [trusted, file]);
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
  const { issuer, stream, span: [since], halts, halts_since: haltsSince, unopened } = proven;
  const readings = proven.leaves.flatMap(([committed, own]) =>
    own.map((reading) => ({ ...reading, committed })));
  const verdict = el("div", { class: "verdict good" },
    el("h3", {}, `✓ ${counted(readings.length, "reading")} verified in this browser`),
    el("p", {}, "The file has all that ", accountLink(issuer, 18, 10), " committed to ",
      el("code", {}, untrusted(stream)), ` ${interval(proven.span)}. The issuer can have dropped or`
      + " delayed a reading before it committed the others."),
    facts([
      ["Longest gap", lasting(proven.longest_gap), "Without a reading, by the device's clock."],
      ["Largest delay", span(proven.largest_delay_ms),
        "From a reading to its commit, without times inside of SenML."],
      unopened > 0 && ["Unopened batches", whole(unopened),
        "The file lacks their plaintext, so their readings and gaps are unknown."],
      ["Halts of the ledger", halts.map(lasting).join("; ") || "none",
        haltsSince > since && `The ledger lists only the halts since ${dated(haltsSince)}.`],
      ["Later readings and batches", `${whole(proven.later)}, up to commit ${whole(proven.commit)}`,
        "A delayed reading of this span can be among them."],
      ["Trusted genesis", el("code", {}, proven.genesis), `${proven.label}, from ${source}`],
    ]));
  return [verdict, readings.length > 0 && el("section", { class: "panel" },
    el("header", {}, el("h2", {}, "Proven readings")), contentForm(readings), curve(readings),
    ...pagedTable(readings))];
}

/** @param {number} time */
export const dated = (time) => moment(time, { withDay: true });
/** @param {Interval} times */
const interval = ([from, to]) => `from ${dated(from)} until ${dated(to)}`;
/** @param {Interval} times */
const lasting = ([from, to]) => `${span(to - from)}, ${interval([from, to])}`;

/**
 * The chart of the readings that are one number.
 * @param {Reading[]} readings
 */
function curve(readings) {
  const points = outline(readings.flatMap(({ time, thousandths }) => (thousandths === null ? []
    : [{ time, value: thousandths / 1000, text: `${thousandths / 1000}` }])));
  if (!points.length) return null;
  const chart = new Chart({ height: 240 });
  chart.show(points, "Proven readings over time");
  const values = points.map(({ value }) => value);
  return el("div", { class: "inside" }, chart.element,
    el("p", { class: "note" }, `Lowest ${Math.min(...values)}, highest ${Math.max(...values)}.`));
}

/** @param {(Reading & {committed: number})[]} readings */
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
      shown.map((one) => [moment(one.time), readingText(one), moment(one.committed)])));
    const end = first + shown.length;
    replace(place, `${whole(first + 1)} to ${whole(end)} of ${whole(readings.length)}`);
    earlier.disabled = first === 0;
    later.disabled = end === readings.length;
  }
  show(0);
  return [rows, el("div", { class: "inside" }, el("div", { class: "row" }, earlier, later, place))];
}
