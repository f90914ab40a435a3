// List of devices: name, state, newest reading and owner.

import { el, replace, table } from "../shared/dom.js";
import { growingTable, showList } from "../shared/lists.js";
import { nameOf } from "../shared/names.js";
import { isDenied } from "../shared/node.js";
import { lastHeard, loadSensors, newestFirst } from "../streams/sensors.js";
import { valueList } from "../shared/values.js";
import { accountLink, amount, pill, short, streamLink } from "../shared/words.js";

/** @import { Device } from "../verify/verifier.js" */
/** @typedef {Device & {name?: string, signer?: string}} NamedDevice */

const COLUMNS = [["Device", "wide"], ["State", ""], ["Newest reading", "wide"], ["Last heard", ""],
  ["Owner", ""]];
const NAME_ORDER = new Intl.Collator("en", { numeric: true });

/**
 * @param {HTMLElement} main
 * @param {string} _path
 * @param {URLSearchParams} query
 */
export const devices = (main, _path, query) => showList(main, query, {
  title: "Devices",
  lead: "Sensors and machines with an owner. Unclaimed sensors are under Streams.",
  label: "Name, model, state or owner",
  command: "weft device new NAME --claim",
  words: (/** @type {NamedDevice} */ one) => [deviceName(one), one.name, one.origin?.model,
    one.address, one.owner, nameOf(one.owner), deviceState(one).textContent],
  draw: deviceTable,
});

/** @param {NamedDevice} device */
export const deviceName = ({ address, name, origin }) =>
  nameOf(address) ?? name ?? origin?.model ?? "Unnamed device";

/** @param {NamedDevice} device */
export const deviceState = ({ enabled, reason }) => (enabled ? pill("good", "enabled")
  : pill("bad", reason === "unspecified" ? "disabled" : `disabled: ${reason}`));

/**
 * The streams that the device signs, and those that its gateway signs under its name.
 * @param {NamedDevice} device
 */
export async function streamsOf({ address, owner, name, signer }) {
  const forwarded = signer && signer !== address ? [{ pattern: `${owner}/${name}/*` }] : [];
  const pages = await Promise.all([{ issuer: address }, ...forwarded].map(loadSensors));
  return pages.flatMap(({ sensors }) => sensors).sort(newestFirst);
}

/** @param {NamedDevice[]} list */
export function deviceTable(list) {
  const sorted = list.toSorted((a, b) => NAME_ORDER.compare(deviceName(a), deviceName(b)));
  return growingTable(sorted, (shown) => table("Devices", COLUMNS, shown.map(row)));
}

/** @param {NamedDevice} device */
function row(device) {
  const { address, origin, owner, sale } = device;
  const [reading, heard] = [el("span", {}, "…"), el("span", {}, "–")];
  const explain = (/** @type {string} */ cause) =>
    replace(reading, el("span", { class: "note" }, cause));
  streamsOf(device).then(([newest]) => {
    if (!newest) return explain("no readings");
    replace(reading, valueList(newest.last, 3),
      el("small", { class: "hint" }, streamLink(newest.name, newest.issuer)));
    replace(heard, lastHeard(newest));
  }, (error) => explain(isDenied(error) ? "needs a reader token" : error.message));
  return [
    [el("a", { class: "name", href: `#/device/${address}` }, deviceName(device)),
      el("small", { class: "hint" }, device.name && origin && `${origin.model} · `,
        el("code", {}, short(address, 11, 6)))],
    [deviceState(device),
      sale && el("small", { class: "hint" }, `for sale: ${amount(sale.price)}`)],
    reading,
    heard,
    accountLink(owner),
  ];
}
