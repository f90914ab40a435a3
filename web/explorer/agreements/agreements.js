// List of agreements: template, sensors, parties in their roles, deposits and result.

import { el, table } from "../shared/dom.js";
import { growingTable, showList } from "../shared/lists.js";
import { nameOf } from "../shared/names.js";
import { partyRole, sourceLink, statePill, stateText, titleOf } from "./template.js";
import { accountLink, amount, relativeTime } from "../shared/words.js";

/**
 * @typedef {object} Listed
 * @property {string} id
 * @property {import("./template.js").Template | null} template
 * @property {string} status
 * @property {number | null} result
 * @property {{address: string, deposit: string, remaining: string | null}[]} parties
 * @property {{address: string}[]} devices
 * @property {{account: string, stream: string, selector?: string}[]} sources
 * @property {string[]} arbiters
 * @property {number} deadline
 * @property {number | null} start
 * @property {number | null} ended
 */

const COLUMNS = [["Agreement", "wide"], ["State", ""], ["Parties", "wide"],
  ["Deposit", "number", "Of all parties, in base units"], ["Still locked", "number"], ["Time", ""]];

/**
 * @param {HTMLElement} main
 * @param {string} _path
 * @param {URLSearchParams} query
 */
export const agreements = (main, _path, query) => showList(main, query, {
  title: "Agreements",
  lead: "Payments that depend on readings. An agreement stays for 30 days after its end.",
  label: "Template, sensor, state or party",
  command: "weft agree new --help",
  words: (/** @type {Listed} */ one) => [one.id, titleOf(one), one.template?.name, one.status,
    stateText(one), ...one.sources.map(({ stream, selector }) => selector ?? stream),
    ...one.parties.flatMap(({ address }) => [address, nameOf(address)])],
  draw: agreementTable,
});

/**
 * Open agreements first, and among those of one state the newest.
 * @param {Listed[]} list
 * @param {string} [account] gets a column with its role
 */
export function agreementTable(list, account) {
  const sorted = list.toSorted((a, b) =>
    Number(a.ended !== null) - Number(b.ended !== null) || timeOf(b) - timeOf(a));
  const columns = account ? COLUMNS.toSpliced(2, 0, ["Role", ""]) : COLUMNS;
  return growingTable(sorted, (shown) => table("Agreements", columns, shown.map((one) =>
    (account ? row(one).toSpliced(2, 0, roleIn(one, account)) : row(one)))));
}

/** @param {Listed} agreement */
const timeOf = ({ ended, start, deadline }) => ended ?? start ?? deadline;

/** @param {Listed} agreement */
function row(agreement) {
  const { id, sources, parties, ended, start } = agreement;
  const sum = (/** @type {"deposit" | "remaining"} */ member) =>
    amount(parties.reduce((total, party) => total + BigInt(party[member] ?? 0), 0n));
  return [
    [el("a", { class: "name", href: `#/agreement/${id}` }, titleOf(agreement)), " ",
      el("code", { class: "note" }, id.slice(0, 8)),
      ...sources.map((source) => el("small", { class: "hint" }, sourceLink(source)))],
    statePill(agreement),
    parties.map(({ address }, index) => el("div", {},
      el("span", { class: "role" }, partyRole(agreement, index)), " ", accountLink(address))),
    sum("deposit"),
    sum("remaining"),
    [ended ? "ended " : start ? "started " : "expires ", relativeTime(timeOf(agreement))],
  ];
}

/**
 * @param {Listed} agreement
 * @param {string} account
 */
function roleIn(agreement, account) {
  const party = agreement.parties.findIndex(({ address }) => address === account);
  if (party >= 0) return partyRole(agreement, party);
  if (agreement.arbiters.includes(account)) return "arbiter";
  return agreement.devices.some(({ address }) => address === account) ? "device" : "source";
}
