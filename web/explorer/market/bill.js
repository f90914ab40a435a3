// Bill of this browser: its payments by month, seller and stream, also as CSV.

import { buyer, library } from "./buyer.js";
import { currencyName, money } from "./currency.js";
import { el, empty, panel, replace, table } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { nameOf } from "../shared/names.js";
import { proofsPanel } from "./proofs.js";
import { isCustomer, walletPanel } from "./wallet.js";
import { accountLink } from "./links.js";
import { amount, unitName, untrusted } from "../shared/words.js";

/** @typedef {import("../../../client/js/src/index.js").Bill} Bill */
/** @typedef {import("../../../client/js/src/index.js").BillRow} Row */

const UNKNOWN = "not recorded";

const COLUMNS = [["Month", "", "Month of the delivery, in UTC"], ["Seller", ""], ["Stream", "wide"],
  ["Quantity", "number"], ["Unit price", "number"], ["Amount", "number"]];

/**
 * Shows the view, and returns how to end it.
 * @param {HTMLElement} main
 */
export async function billView(main) {
  const client = await buyer();
  const [bill, wallet] = await Promise.all([client.bill(), walletPanel(client)]);
  const proofs = el("div", {});
  replace(main,
    el("div", { class: "title" }, el("h1", {}, "Your bill"),
      el("a", { href: "#/market" }, "All offers")),
    panel("Purchases in this browser", `in ${currencyName}`, bill.rows.length ? billOf(bill)
      : empty("No purchases", "This browser has bought nothing with its key.")),
    el("div", { class: "columns trade" }, wallet.element), proofs);
  // A browser without a store has bought nothing.
  if (isCustomer()) proofsPanel(client).then((shown) => replace(proofs, shown), () => undefined);
  return wallet.end;
}

/** @param {Bill} bill */
function billOf(bill) {
  const months = [...new Set(bill.rows.flatMap(({ month }) => month ?? []))];
  const content = el("div", {});
  const selected = () => bill.rows.filter(({ month }) => !select.value || month === select.value);
  const draw = () => replace(content, table("Bill", COLUMNS, selected().map(cells)),
    el("p", { class: "more note" }, summary(selected())));
  const select = el("select", { onchange: draw }, el("option", { value: "" }, "All months"),
    months.map((month) => el("option", {}, month)));
  const onclick = async () => {
    const rows = selected().map((row) => ({ ...row, partnerName: nameOf(row.partner ?? "") }));
    const text = await (await library()).billToCsv({ ...bill, rows });
    saveFile(`weft-bill-${select.value || "all"}.csv`, new Blob([text], { type: "text/csv" }));
  };
  draw();
  return [el("div", { class: "inside" }, el("div", { class: "controls" },
    el("label", {}, "Month", select),
    el("button", { class: "button", type: "button", onclick }, "Download CSV"))), content];
}

/** @param {Row} row */
const cells = ({ month, partner, stream, unit = "", quantity, unitPrice, amount: paid }) => [
  month ?? UNKNOWN, partner ? accountLink(partner) : UNKNOWN, untrusted(stream),
  quantity ? amount(quantity) : "–", unitPrice ? `${amount(unitPrice)} per ${unitName(unit)}` : "–",
  amount(paid),
];

/** @param {Row[]} rows */
function summary(rows) {
  /** @param {"amount" | "undelivered" | "lapsed"} name */
  const sum = (name) => rows.reduce((total, row) => total + row[name], 0n);
  return [
    `Total: ${money(sum("amount"))}.`,
    sum("undelivered") > 0n && ` Paid for readings that are missing: ${money(sum("undelivered"))}.`,
    sum("lapsed") > 0n && ` Returned, because no seller claimed it: ${money(sum("lapsed"))}.`,
  ];
}
