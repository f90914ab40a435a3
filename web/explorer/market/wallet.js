// The account of the market page: its balance, test money, its key, and the return of its rest.

import { isKeySaved, requestPersistence, restoreKey, saveKey } from "./backup.js";
import { sentence } from "./buyer.js";
import { currencyName, howToGet, money, moneyWithValue, shop } from "./currency.js";
import { el, panel, replace } from "../shared/dom.js";
import { at, json, often } from "../shared/node.js";
import { readerToken } from "../shared/token.js";
import { accountLink } from "./links.js";
import { keepProofs } from "./proofs.js";
import { topUp } from "./shop.js";
import { amount, untrusted } from "../shared/words.js";

const UPDATE_MS = 3000;

/** Whether the visitor has only a shop's ledger, and so needs its own proofs. */
export const isCustomer = () => Boolean(shop.account) && !readerToken();

/** @param {import("./buyer.js").Client} client */
export async function walletPanel(client) {
  const [address, faucet] = await Promise.all([client.address(), json("/v1/market/faucet")]);
  const balance = el("b", {}, "–");
  const message = el("p", { class: "note message", role: "status" });
  const warning = el("p", { class: "notice", hidden: true }, "Save your key now. This browser has ",
    "the only copy, and may delete it. Safari does so after seven days without a visit.");
  // The balance up to which this page has kept the proofs. The next update repeats a failure.
  /** @type {bigint | undefined} */
  let proven;
  const update = () => client.balance().then(async (units) => {
    replace(balance, amount(units));
    if (isCustomer() && units !== proven) {
      proven = units;
      keepProofs(client).catch(() => (proven = undefined));
    }
    const wasWarned = !warning.hidden;
    warning.hidden = await isKeySaved() || (units === 0n && !wasWarned);
    if (!wasWarned && !warning.hidden) requestPersistence();
  }).catch(() => undefined);
  /** @type {(work: () => Promise<string>) => (event: Event) => Promise<void>} */
  const action = (work) => async (event) => {
    event.preventDefault();
    const buttons = element.querySelectorAll("button");
    for (const button of buttons) button.disabled = true;
    replace(message, "Waiting for the ledger …");
    const text = await work().catch(sentence);
    await update();
    replace(message, text);
    for (const button of buttons) button.disabled = false;
  };
  const target = el("input", { required: true, autocomplete: "off", spellcheck: "false" });
  const save = async () => {
    await saveKey();
    return "The key is in your downloads. It restores your money, but not readings or bills, so " +
      "download those as CSV.";
  };
  const restore = async () => {
    const [chosen] = file.files;
    file.value = "";
    await restoreKey(client, chosen);
    location.reload();
    return "The key is restored.";
  };
  const file = el("input", { type: "file", hidden: true, onchange: action(restore) });
  const title = shop.seller ? "Your prepaid credit" : "Your account in this browser";
  // The visitor of a shop has no account from which to run `weft send`.
  const funding = howToGet || shop.seller ? address : `weft send ${address} 10000`;
  const element = panel(title, accountLink(address),
    el("div", { class: "inside" },
      el("p", { class: "readout" }, balance, el("span", {}, untrusted(currencyName))),
      faucet.open && el("div", {}, el("button",
        { class: "button", type: "button", onclick: action(() => fund(address)) },
        "Get test money")),
      topUp(address),
      el("p", { class: "note" }, "This page keeps its own key in this browser, so add small ",
        "amounts only: ", el("code", { class: "funding" }, funding)),
      warning,
      el("div", { class: "row" }, file,
        el("button", { class: "button", type: "button", onclick: action(save) }, "Save key"),
        el("button", { class: "button", type: "button", onclick: () => file.click() },
          "Restore key")),
      el("form", { class: "controls", onsubmit: action(() => sendAll(client, target.value)) },
        el("label", {}, "Send the balance to an address", target),
        el("button", { class: "button" }, "Send all")),
      message));
  return { element, update, end: often(UPDATE_MS, update) };
}

/** @param {string} address */
async function fund(address) {
  const answer = await fetch(at(`/v1/market/faucet/${address}`), { method: "POST" });
  const result = await answer.json();
  if (!answer.ok) throw new Error(result.detail);
  return `Received ${money(result.amount)} of test money.`;
}

/** @type {(client: import("./buyer.js").Client, to: string) => Promise<string>} */
async function sendAll(client, to) {
  const units = await client.balance();
  if (units === 0n) return "The balance is 0. Stop a purchase first, which returns its deposit.";
  const question = `Send your whole balance of ${moneyWithValue(units)} to ${to}? ` +
    "You cannot undo this.";
  if (!confirm(question)) return "Nothing was sent.";
  const { repeat } = await client.send(to, units);
  if (!repeat) return `Sent ${money(units)}.`;
  return `Your earlier transfer of ${money(units)} has arrived, so nothing more was sent.`;
}
