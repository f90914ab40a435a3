// Locks, devices and agreements on the page of an account, with a link to its own label page.

import { agreementTable } from "../agreements/agreements.js";
import { deviceTable } from "../devices/devices.js";
import { el, panel, table } from "../shared/dom.js";
import { growingTable, loadList } from "../shared/lists.js";
import { json } from "../shared/node.js";
import { agreementLink, amount, bodyLink, deviceLink, moment, short } from "../shared/words.js";

/** @typedef {{kind: string, id: string, amount: string, until: ?number, name?: string}} Lock */

/** @param {string} id */
const plainId = (id) => el("code", { title: id }, short(id));

/** Purpose and link of each kind. @type {Record<string, [string, (id: string) => unknown]>} */
const LOCKS = {
  agreement_bond: ["Bond of an agreement", agreementLink],
  agreement_deposit: ["Deposit in an agreement", agreementLink],
  channel: ["Deposit in a payment channel", bodyLink],
  count: ["Bond of a counted stream", plainId],
  device: ["Bond of a device", deviceLink],
  grant: ["Bond of a Grant", bodyLink],
  module: ["Bond of a module", plainId],
  name: ["Bond of the name", bodyLink],
  offer: ["Bond of the offer", bodyLink],
  recovery: ["Bond of the recovery policy", plainId],
  selector: ["Bond of a selector", plainId],
};
const LOCK_COLUMNS = [["Purpose", "wide"], ["Amount", "number"], ["Locked until", ""], ["Id", ""]];

/** @param {{locks: Lock[], complete: boolean}} account */
export const lockPanel = ({ locks, complete }) => locks.length > 0
  && panel("Locks", complete ? "earliest end first" : "a part of the locks",
    growingTable(locks, (shown) => table("Locks", LOCK_COLUMNS, shown.map(lockRow))));

/** @param {Lock} lock */
function lockRow({ kind, id, amount: locked, until, name = "" }) {
  const [purpose, link] = LOCKS[kind] ?? [kind, plainId];
  const release = kind === "device" ? "its retirement" : "its removal";
  return [`${purpose} ${name}`, amount(locked),
    until === null ? release : moment(until - until % 1000), link(id)];
}

/** @param {string} address */
export async function devicePanels(address) {
  const [{ items, next }, { changes }] = await Promise.all([
    loadList(`/v1/devices?owner=${address}`, "devices"),
    json(`/v1/devices/${address}/history?limit=1`),
  ]);
  return [
    changes.length > 0 && el("p", {}, "This account is the device ", deviceLink(address), "."),
    items.length > 0 && panel("Devices", next && `the first ${items.length}`, deviceTable(items)),
  ];
}

/** @param {string} address */
export async function agreementPanel(address) {
  const { items, next } = await loadList(`/v1/accounts/${address}/agreements`, "agreements");
  return items.length > 0
    && panel("Agreements", next && `the first ${items.length}`, agreementTable(items, address));
}
