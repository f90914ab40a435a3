// Money: the balance of the site, its payments, and its statement with the newest entry first.

import { currencyName, money } from "../market/currency.js";
import { el, figure } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { amount, short, untrusted, whole } from "../shared/words.js";
import { get, networkId, request } from "./api.js";
import { creditSection } from "./credits.js";
import { button, copyable, item, list, menu, note, section, toast } from "./forms.js";
import { slot } from "./page.js";
import { Payer } from "./payment.js";
import { capitalized, when } from "./wording.js";

/** @import { Partner } from "./partners.js" */

/**
 * @typedef {object} Entry
 * @property {number} time
 * @property {string} kind
 * @property {string} cause
 * @property {string} amount
 * @property {string} change
 * @property {string} balance
 * @property {string | null} partner
 * @property {string | null} reference
 * @typedef {{entries: Entry[], opening: string, closing: string, pruned_before: number | null,
 *   next: string | null}} Statement
 */

const POLL_MS = 10_000;
const PERIODS = [["30d", "Last 30 days"], ["1d", "Last 24 hours"], ["366d", "Last year"]];

/** Entries per request, and requests per statement. A longer statement is only for download. */
const PAGE = 1000;
const PAGES_MAX = 10;

/** Entries that the list shows at first, and adds with each click. */
const SHOWN = 30;

/** @type {Record<string, string>} */
const KINDS = { credit: "Received", debit: "Paid", lock: "Locked", refund: "Returned" };
/** @type {Record<string, string>} */
const CAUSES = { channel: "readings", agreement: "agreement" };

/** @param {import("./app.js").Context} context */
export async function showMoney({ page, status }) {
  const payer = new Payer(await page.require(networkId), status.owner);
  const balance = figure("Balance");
  const open = slot((/** @type {Payer["open"]} */ payment) => payment && payer.notice(payment));
  page.show(
    el("div", { class: "title" }, el("h1", {}, "Money"),
      el("div", { class: "row" }, button("Pay", () => payer.askToPay(), "main"))),
    open.element,
    el("dl", { class: "figures amounts" }, balance.element),
    creditSection(page),
    statementSection(page, status),
    section("Receive", null, el("div", { class: "inside form" },
      note("Members pay you by your name. Others need this address."),
      copyable("Your address", status.owner))));
  page.poll(POLL_MS, async () => {
    open.show(payer.open);
    balance.set(amount((await get(`/v1/accounts/${status.owner}`)).balance), currencyName);
  });
}

/**
 * @param {import("./page.js").LivePage} page
 * @param {import("./api.js").Status} status
 */
function statementSection(page, { owner, name }) {
  const path = `/v1/accounts/${owner}/statement`;
  let [[since]] = PERIODS;
  let count = SHOWN;
  const showMore = () => (count += SHOWN);
  const entries = slot((/** @type {[Statement, Record<string, string>, number]} */ data) =>
    statementList(...data, showMore));
  const reload = page.poll(POLL_MS, async () => {
    /** @type {[Statement, Partner[]]} */
    const [statement, members] = await Promise.all([readStatement(path, since), get("members")]);
    const names = Object.fromEntries(members.map((member) => [member.card?.owner, member.name]));
    entries.show([statement, names, count]);
  });
  const period = menu("Period", "period", PERIODS);
  period.addEventListener("change", (/** @type {Event} */ { target }) => {
    since = /** @type {HTMLSelectElement} */ (target).value;
    count = SHOWN;
    reload();
  });
  const download = async () => {
    const file = `${name}-statement.csv`;
    saveFile(file, await (await request("GET", `${path}.csv`, { query: { since } })).blob());
    toast(`Saved ${file}, with times in UTC.`);
  };
  return section("Statement", button("Download CSV", download, "small"),
    el("div", { class: "inside period" }, period), entries.element);
}

/**
 * The `next` of the result is null if the statement is complete.
 * @param {string} path
 * @param {string} since
 */
async function readStatement(path, since) {
  /** @type {Statement} */
  const statement = await get(path, { since, limit: PAGE });
  for (let pages = 1; statement.next !== null && pages < PAGES_MAX; pages++) {
    const query = { since, limit: PAGE, after: statement.next };
    const { entries, closing, next } = await get(path, query);
    Object.assign(statement, { entries: statement.entries.concat(entries), closing, next });
  }
  return statement;
}

/**
 * @param {Statement} statement
 * @param {Record<string, string>} names of members, by address
 * @param {number} count of the entries to show
 * @param {() => unknown} showMore
 */
function statementList({ entries, opening, closing, next, ...statement }, names, count, showMore) {
  if (next !== null) {
    return list([], `This period has more than ${whole(PAGE * PAGES_MAX)} entries. Select a`
      + " shorter one, or download it.");
  }
  const newest = entries.slice(-count).reverse();
  const start = statement.pruned_before;
  return [
    list(newest.map((entry) => entryItem(entry, names)), "No money has moved in this period."),
    entries.length > count && el("p", { class: "more" }, button("Show earlier entries", showMore)),
    el("p", { class: "more note" }, `Opening balance ${money(opening)}. Closing balance`
      + ` ${money(closing)}.`, start !== null && ` The site has no entries before ${when(start)}.`),
  ];
}

/** @type {(entry: Entry, names: Record<string, string>) => HTMLElement} */
function entryItem({ time, kind, cause, partner, reference, change, balance, ...entry }, names) {
  const purpose = cause !== "transfer" && `: ${CAUSES[cause] ?? `${cause} bond`}`;
  // A member can choose its name, so the address stays beside it.
  const other = partner && [kind === "credit" ? "From " : "To ",
    Object.hasOwn(names, partner) && untrusted(names[partner]), " ",
    el("code", { title: partner }, short(partner, 11, 6))];
  const sum = BigInt(change) === 0n ? `${amount(entry.amount)} from a deposit`
    : `${BigInt(change) > 0n ? "+" : ""}${amount(change)}`;
  return item([KINDS[kind] ?? capitalized(kind), purpose],
    [other, reference && ["Reference: ", untrusted(reference)], when(time)],
    el("div", { class: "sum" }, el("b", {}, sum),
      el("small", { class: "hint" }, `Balance ${amount(balance)}`)));
}
