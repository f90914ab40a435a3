// Count of a stream on its page: fetches the range proof of the selected time, and verifies it.

import { fromBase64 } from "../shared/bytes.js";
import {
  FILE_BYTES_MAX, notVerified, rangeVerifier, report, verifyRange,
} from "../range/completeness.js";
import { announce, el, panel, replace } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { json, status } from "../shared/node.js";
import { parametersOf } from "./readings.js";
import { fetchProof, readTrust } from "../verify/verifier.js";
import { bytes, moment } from "../shared/words.js";

/** @typedef {{since?: number, until?: number}} TimeRange */
/** @typedef {{issuer: string, stream: string, since: number, until: number}} Wanted */
/**
 * @typedef {object} Count
 * @property {string} issuer
 * @property {string} stream
 * @property {number} start
 * @property {number | null} [end]
 * @property {number} provable_since
 */

/** @param {number} time */
const dated = (time) => moment(time, { withDay: true });

/**
 * The panel for range proofs; nothing if the node knows no count of the stream.
 * @param {string} issuer
 * @param {string} stream
 * @param {() => TimeRange} selected
 */
export async function countPanel(issuer, stream, selected) {
  const load = async () => /** @type {Count[]} */ (
    (await json(`/v1/counts?${parametersOf({ issuer, stream })}`)).counts
  ).toSorted((a, b) => a.start - b.start);
  // The page itself reports a failure of the node.
  const newest = (await load().catch(() => [])).at(-1);
  if (!newest) return null;
  const result = el("div", { class: "view" });
  const committee = el("input", { type: "file", onchange: () => replace(result) });
  const button = el("button", { class: "button", type: "button", onclick: async () => {
    button.disabled = true;
    replace(result, el("p", { class: "empty" }, "Waiting for the proof …"));
    replace(result, await load()
      .then(async (counts) => prove(await coveredPart(counts, selected()), committee.files[0]))
      .catch(notVerified));
    announce(result.querySelector("h3").textContent);
    button.disabled = false;
  } }, "Prove the selected range");
  const ended = newest.end ? `, until ${dated(newest.end)}` : "";
  return el("div", { class: "view" },
    panel("Range proof", "verified by your browser", el("div", { class: "inside" },
      el("p", { class: "note" }, `The ledger counts this stream since ${dated(newest.start)}`
        + `${ended}. A range proof shows that no committed reading of a span is left out.`),
      el("label", { class: "note" }, "Committee file from ", el("code", {}, "weft committee save"),
        "; without one, the browser trusts the genesis of this node", committee),
      el("div", { class: "row" }, button, el("a", { href: "#/range" }, "Verify a saved file")))),
    result);
}

/**
 * The part of a range that the newest count in it covers, and that this node can prove.
 * @param {Count[]} counts ascending by start
 * @param {TimeRange} range
 * @returns {Promise<Wanted>}
 */
async function coveredPart(counts, { since = 0, until = Infinity }) {
  const next = (await status()).finality.time + 1;
  const part = counts.map(({ issuer, stream, provable_since: first, end }) =>
    ({ issuer, stream, since: Math.max(since, first), until: Math.min(until, end ?? next) }))
    .findLast((one) => one.since < one.until);
  if (!part) throw new Error("This node has no count for the selected range. Select another one.");
  return part;
}

/**
 * @param {Wanted} wanted
 * @param {File} [committee]
 */
async function prove(wanted, committee) {
  const { epoch, trusted } = await readTrust(committee);
  const file = await fetchRange(wanted, epoch);
  const proven = await verifyRange(trusted, file);
  const { issuer, stream, span: [since, until] } = proven;
  if (issuer !== wanted.issuer || stream !== wanted.stream || since !== wanted.since
    || until !== wanted.until) {
    throw new Error("The node sent the proof of another stream or span. Ask another node.");
  }
  const name = `${stream.replace(/[^\p{L}\p{N}_-]+/gu, "-")}.range`;
  const save = el("button", { class: "button", type: "button",
    onclick: () => saveFile(name, new Blob([/** @type {BlobPart} */ (file)])) },
  `Download proof (${bytes(file.length)})`);
  const [verdict, ...details] = report(proven, committee?.name);
  return [verdict, el("div", {}, save), ...details];
}

/**
 * Joins the parts of a proof. The node ends a part early if its readings are large.
 * @param {Wanted} wanted
 * @param {number} trust the epoch of the trusted committee
 */
async function fetchRange(wanted, trust) {
  const { call } = await rangeVerifier();
  let file = new Uint8Array();
  for (let since = wanted.since; since < wanted.until;) {
    const part = await fetchProof(`/v1/ranges?${parametersOf({ ...wanted, since, trust })}`);
    if (file.length + part.length > FILE_BYTES_MAX) {
      throw new Error(`The proof is larger than ${bytes(FILE_BYTES_MAX)}. Select a shorter range,`
        + " or use `weft proof STREAM --since TIME --until TIME`.");
    }
    const { proven, refused } = call("weft_range_append", [file, part]);
    if (refused || proven[1] <= since) {
      throw new Error(`The node sent ${refused ?? "an empty span"}. Ask another node.`);
    }
    [file, since] = [fromBase64(proven[0]), proven[1]];
  }
  return file;
}
