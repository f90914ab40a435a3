// Roots of access receipts: the Merkle roots that a gateway posts to its stream `access`.
//
// The receipts stay at the gateway, and only the owner can fetch them.

import { fromHex, toHex } from "../shared/bytes.js";
import { el, empty, panel, table } from "../shared/dom.js";
import { command } from "./label.js";
import { json } from "../shared/node.js";
import { fill } from "../shared/section.js";
import { accountLink, moment, short, txLink } from "../shared/words.js";

/** @import { Page, Reading } from "../streams/readings.js" */
/** @import { Device } from "../verify/verifier.js" */

const ACCESS_RECEIPTS = 65002;
/** First number 8, count 4, root 32, previous root 32. */
const ROOT_BYTES = 76;
const ROOTS_LISTED = 20;

/**
 * @param {Device} device
 * @param {string} gateway the account that posts the roots; "" if unknown
 */
export function receiptPanel({ address }, gateway) {
  const list = el("div", {});
  const known = el("datalist", { id: "gateways" });
  const input = el("input", { value: gateway, list: known.id, autocomplete: "off" });
  const load = () => fill(list, async () => {
    const issuer = input.value.trim();
    const query = new URLSearchParams(
      { stream: "access", order: "desc", limit: String(ROOTS_LISTED), issuer: issuer || "all" });
    /** @type {Page} */
    const { readings, issuers } = await json(`/v1/readings?${query}`);
    known.replaceChildren(...issuers.map((one) => el("option", { value: one.issuer })));
    const rows = readings.flatMap(rootRow);
    return rows.length ? table("Receipt roots", COLUMNS, rows)
      : empty("No roots", "A gateway posts a root after a reader has opened a private stream.");
  });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    load();
  };
  load();
  return panel("Access receipts", "stated by the node", el("div", { class: "inside" },
    el("p", { class: "note" }, "A root does not name its device, so this list has the newest roots"
      + " of all gateways, or of one. The owner fetches and verifies the receipts of this device;"
      + " away from the gateway, add --gateway ID@HOST:PORT."),
    command(`grant receipts ${address}`),
    el("form", { class: "controls", onsubmit },
      el("label", {}, "Account of the gateway", input), known,
      el("button", { class: "button" }, "Show roots"))), list);
}

const COLUMNS = [["Numbers", ""], ["Time", ""], ["Root", ""], ["Previous root", ""],
  ["Gateway", ""], ["Transaction", ""]];

/**
 * One row, or none for other content in the stream.
 * @param {Reading} reading
 */
function rootRow({ content_type, text, data = "", time, issuer, id }) {
  const bytes = text === undefined ? fromHex(data) : new TextEncoder().encode(text);
  if (content_type !== ACCESS_RECEIPTS || bytes.length !== ROOT_BYTES) return [];
  const view = new DataView(bytes.buffer);
  const [first, count] = [view.getBigUint64(0, true), BigInt(view.getUint32(8, true))];
  const [root, previous] = [12, 44].map((offset) => {
    const digest = bytes.subarray(offset, offset + 32);
    const digits = toHex(digest);
    return digest.some(Boolean) ? el("code", { title: digits }, short(digits)) : "none";
  });
  const numbers = count > 1n ? `${first} to ${first + count - 1n}` : `${count ? first : "none"}`;
  return [[numbers, moment(time), root, previous, accountLink(issuer), txLink(id)]];
}
