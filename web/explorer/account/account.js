// One account: what it owns, what it did, what others paid to it.

import { el, empty, facts, figure, panel, replace, table } from "../shared/dom.js";
import { nameForm, nameOf } from "../shared/names.js";
import { account as find, json } from "../shared/node.js";
import { agreementPanel, devicePanels, lockPanel } from "./owned.js";
import { summary } from "../shared/said.js";
import { statementPanel } from "./statement.js";
import { accountLink, amount, commitLink, fate, moment, pill, txLink, whole }
  from "../shared/words.js";

const PAGE = 50;

/** Shows the view. */
export async function account(main, address) {
  const found = await find(address);
  const [devices, agreements, locks] = await Promise.all([devicePanels(found.address),
    agreementPanel(found.address), json(`/v1/accounts/${found.address}/locks`)]);
  const figures = ["Balance", "Locked", "Transactions sent", "As of commit"].map(figure);
  const [balance, locked, done, open] = figures;
  locked.set(amount(locks.total), locks.complete ? "" : "or more");
  balance.set(BigInt(found.balance).toLocaleString("en-US"));
  const unused = found.gaps.reduce((sum, { first, end }) => sum + (end - first), 0);
  done.set(whole(found.consumed - unused));
  open.set(whole(found.commit));
  const [did, got] = [listing("Show older"), listing("Show newer")];
  const heading = el("h1", {});
  const rename = () => replace(heading, nameOf(found.address) ?? "Account");
  rename();
  replace(
    main,
    el("div", { class: "title" }, heading, registered(found)),
    el("p", {}, el("code", {}, found.address)),
    nameForm(found.address, rename),
    el("dl", { class: "figures amounts" }, figures.map(({ element }) => element)),
    lockPanel(locks),
    devices,
    agreements,
    panel("Key and sequences", null, el("div", { class: "inside" }, facts([
      ["Current key", el("code", {}, found.key)],
      ["Next sequence", whole(found.next)],
      found.gaps.length > 0 && ["Unused sequences", found.gaps.map(({ first, end }) =>
        end - first > 1 ? `${first}–${end - 1}` : `${first}`).join(", ")],
    ]))),
    statementPanel(found.address),
    panel("History", "newest first", did.list, did.foot),
    panel("Received", "in ledger order", got.list, got.foot),
  );
  await Promise.all([history(found, did), received(found, got)]);
}

const registered = ({ exists, registered }) =>
  exists ? pill("good", "in the ledger")
    : pill("", registered ? "registered, not in the ledger yet" : "unknown account");

/** Where a list goes that grows by a page at each press of a button. */
function listing(label) {
  const more = el("button", { class: "button", type: "button" }, label);
  return { list: el("div", {}), more, foot: el("div", { class: "inside" }, more) };
}

/** The history upwards from a sequence; read backwards, a page at a time. */
async function history({ address, consumed }, { list, more, foot }) {
  const rows = [];
  let end = consumed;
  const read = async () => {
    const begin = Math.max(0, end - PAGE);
    const path = `/v1/accounts/${encodeURIComponent(address)}/history`;
    const page = await json(`${path}?after=${begin}&limit=${PAGE}`);
    const bodies = page.bodies.filter(({ sequence }) => sequence < end).reverse();
    end = begin;
    rows.push(...bodies.map((body) => [whole(body.sequence), summary(body.content), fate(body),
      body.commit === undefined ? "–" : commitLink(body.commit), moment(body.time),
      txLink(body.id)]));
    replace(list, rows.length
      ? table("History", [["Sequence", "number"], ["Content", "wide"], ["State", ""],
        ["Commit", "number"], ["Device clock", "", "Time stated by the device, not proven"],
        ["Transaction", ""]], rows)
      : empty("No transactions", "Transactions appear here once they are final."));
    foot.hidden = end === 0;
  };
  more.addEventListener("click", read);
  await read();
}

/** Transfers to the account, from the first that is kept. */
async function received({ address }, { list, more, foot }) {
  const rows = [];
  let after = "0";
  const read = async () => {
    const path = `/v1/accounts/${encodeURIComponent(address)}/received`;
    const { transfers, next } = await json(`${path}?after=${after}&limit=${PAGE}`);
    after = next;
    rows.push(...transfers.map((paid) => [BigInt(paid.amount).toLocaleString("en-US"),
      accountLink(paid.from), commitLink(paid.commit), moment(paid.time), txLink(paid.id)]));
    replace(list, rows.length
      ? table("Received", [["Amount", "number"], ["From", ""], ["Commit", "number"],
        ["Sender clock", "", "Time stated by the sender, not proven"], ["Transaction", ""]], rows)
      : empty("No transfers", "Transfers to this account appear here once they are final."));
    foot.hidden = transfers.length < PAGE;
  };
  more.addEventListener("click", read);
  await read();
}
