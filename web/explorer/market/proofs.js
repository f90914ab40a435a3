// Proofs of this browser's payments at a shop, which stay valid if that shop is restored.
//
// Invariant: a stored proof is never deleted.

import { sentence } from "./buyer.js";
import { money } from "./currency.js";
import { el, empty, panel, table } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { moment } from "../shared/words.js";

/**
 * @typedef {import("../../../client/js/src/index.js").PaymentProof & {address: string}} Kept
 * @typedef {import("./buyer.js").Client} Client
 */

const STORE = "proofs";
const COLUMNS = [["Time", ""], ["Payment", "wide"], ["Proof", ""]];

/**
 * Runs one transaction, and returns the result of its request once it is durable.
 * @param {IDBTransactionMode} mode
 * @param {(store: IDBObjectStore) => IDBRequest} work
 */
async function transact(mode, work) {
  const opening = indexedDB.open("weft.market.proofs");
  opening.onupgradeneeded = () =>
    opening.result.createObjectStore(STORE, { keyPath: ["address", "proven.body"] });
  await new Promise((onsuccess, onerror) => Object.assign(opening, { onsuccess, onerror }));
  const transaction = opening.result.transaction(STORE, mode);
  const request = work(transaction.objectStore(STORE));
  opening.result.close();
  await new Promise((oncomplete, onabort) => Object.assign(transaction, { oncomplete, onabort }));
  return request.result;
}

/** @param {string} address */
async function stored(address) {
  /** @type {Kept[]} */
  const all = await transact("readonly", (store) => store.getAll());
  return all.filter((kept) => kept.address === address).sort((a, b) => +a.time - +b.time);
}

/**
 * Stores the proofs of the payments since the newest stored one.
 * @param {Client} client
 */
export async function keepProofs(client) {
  const address = await client.address();
  const since = (await stored(address)).at(-1)?.time;
  for (const proof of await client.paymentProofs({ since })) {
    await transact("readwrite", (store) => store.put({ ...proof, address }));
  }
}

/** @param {Client} client */
export async function proofsPanel(client) {
  const problem = await keepProofs(client).then(() => "", sentence);
  const proofs = await stored(await client.address());
  return panel("Proofs of your payments", "verified, and kept in this browser",
    problem && el("p", { class: "notice" }, `The newest proofs may be missing. ${problem}`),
    proofs.length === 0 ? empty("No payments", "Top-ups and purchases appear here.") : [
      table("Proofs", COLUMNS, proofs.toReversed().map(cells)),
      el("p", { class: "more note" }, "If the shop loses a payment, send the seller its proof. ",
        el("code", {}, "weft verify FILE"), " checks it."),
    ]);
}

/** @param {Kept} kept */
function cells({ time, proof, address, proven: { body, issuer, payments } }) {
  const received = payments.find(({ to }) => to === address);
  const sent = payments.reduce((sum, { amount }) => sum + amount, 0n);
  let text = issuer === address ? "Deposit for a purchase" : "Payment for readings";
  if (received) text = `Top-up of ${money(received.amount)}`;
  else if (sent > 0n) text = `Payment of ${money(sent)}`;
  const onclick = () => saveFile(`${+time}-${body}.proof`, new Blob([proof.slice()]));
  return [moment(+time, { withDay: true }), text,
    el("button", { class: "button small", type: "button", onclick }, "Download")];
}
