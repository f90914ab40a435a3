// Statement of an account: each credit, debit, lock and refund of a period, also as CSV.

import { choice, el, empty, panel, replace, table } from "../shared/dom.js";
import { at, json } from "../shared/node.js";
import { fill } from "../shared/section.js";
import { accountLink, amount, commitLink, moment, untrusted } from "../shared/words.js";

/** @type {Record<string, number>} */
const DAYS = { "Last day": 1, "Last 30 days": 30, "Last year": 366, All: Infinity };

const PAGE = 100;

const COLUMNS = [["Time", "", "Ledger time"], ["Entry", "wide"], ["Partner", ""],
  ["Amount", "number"], ["Change", "number", "A debit that a deposit pays changes no balance"],
  ["Balance", "number"], ["Commit", "number"]];

/** @param {string} address */
export function statementPanel(address) {
  const content = el("div", {});
  const link = el("a", { class: "button", download: "statement.csv" }, "Download CSV");
  const show = (/** @type {string} */ name) => {
    const query = DAYS[name] === Infinity ? "" : `since=${Date.now() - DAYS[name] * 86_400_000}`;
    const path = `/v1/accounts/${address}/statement`;
    link.href = at(`${path}.csv?${query}`);
    fill(content, () => entries(`${path}?${query}&limit=${PAGE}`));
  };
  show("Last 30 days");
  return panel("Statement", "stated by the node, oldest first", el("div", { class: "inside" },
    el("div", { class: "row" }, choice("Period", Object.keys(DAYS), "Last 30 days", show), link)),
  content);
}

/** @param {string} path */
async function entries(path) {
  const [first, element] = [await json(path), el("div", {})];
  /** @type {unknown[][]} */
  const rows = [];
  const add = (/** @type {any} */ page) => {
    rows.push(...page.entries.map(row));
    const next = () => json(`${path}&after=${page.next}`).then(add,
      (error) => replace(element, empty("Not available", error.message)));
    replace(element,
      rows.length ? table("Statement", COLUMNS, rows) : empty("No entries", "No value has moved."),
      el("p", { class: "more note" }, `Opening balance ${amount(first.opening)}. `,
        page.next === null ? `Closing balance ${amount(page.closing)}. `
          : el("button", { class: "button", type: "button", onclick: next }, "Show later entries"),
        first.pruned_before !== null && " This node lacks the commits before "
          + `${moment(first.pruned_before, { withDay: true })}, so the statement begins there.`));
  };
  add(first);
  return element;
}

/** @param {any} entry */
const row = ({ time, kind, cause, reference, partner, change, balance, commit, ...entry }) => [
  moment(time), [`${kind}: ${cause} `, reference && untrusted(`(${reference})`)],
  partner ? accountLink(partner) : "–", amount(entry.amount),
  `${BigInt(change) > 0n ? "+" : ""}${amount(change)}`, amount(balance), commitLink(commit),
];
