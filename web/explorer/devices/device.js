// Label page of a device: its state from a proof that this browser verifies, readings, history.
//
// Only the state panel is verified. The other panels show statements of the node, and say so.

import { agreementsOn, DeviceReadings } from "./activity.js";
import { deviceName, deviceState } from "./devices.js";
import { el, empty, facts, panel, refresh, replace, table } from "../shared/dom.js";
import { grantPanels, listGrants } from "./grants.js";
import { commandPanel, labelPanel } from "./label.js";
import { isDenied, json, often, Trouble } from "../shared/node.js";
import { receiptPanel } from "./receipts.js";
import { lazyPanel } from "../shared/section.js";
import { FRESH_MS, freshness, trustPanel } from "../verify/trust.js";
import { readTrust, verifyState } from "../verify/verifier.js";
import { accountLink, agreementLink, commitLink, epochLink, moment, short, txLink }
  from "../shared/words.js";

/** @import { NamedDevice as Device } from "./devices.js" */
/** @import { State, Trust } from "../verify/verifier.js" */
/** @typedef {{device: Device, state?: State}} Finding */

const REFRESH_MS = 5000;
const ROLE_PREFIX = "manufacturer/";
/** Changes per request, and in total. */
const [HISTORY_PAGE, HISTORY_MAX] = [1000, 10_000];

/**
 * @param {HTMLElement} main
 * @param {string} text the address; a QR code may have it in upper case
 * @param {URLSearchParams} query
 * @param {(error: Error) => void} fail
 */
export function device(main, text, query, fail) {
  const address = text.trim().toLowerCase();
  const [head, state, details] = [0, 1, 2].map(() => el("div", { class: "view" }));
  const readings = new DeviceReadings();
  const columns = el("div", { class: "columns", hidden: true }, readings.element, state);
  const file = el("input", { type: "file", onchange: () => update() });
  const trust = () => readTrust(file.files[0]);
  replace(head, el("h1", {}, "Device"), el("p", { class: "note" }, "Verifying the state …"));
  replace(main, head, columns, details, trustPanel(file,
    `weft device show ${/^\w+$/.test(address) ? address : "ADDRESS"} --committee FILE`));
  let [shown, newest] = ["", 0];
  /** @type {string | undefined} */
  let maker;
  const update = async () => {
    const own = ++newest;
    const trusted = trust();
    const found = await find(address, trusted).catch((/** @type {Error} */ error) => error);
    if (own !== newest) return;
    if (isDenied(found)) return fail(/** @type {Error} */ (found));
    refresh(head, found instanceof Error ? failure(found) : title(found));
    refresh(state, !(found instanceof Error) && statePanel(found, maker));
    columns.hidden = found instanceof Error;
    // The browser draws the state before it builds the other panels.
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    if (own !== newest) return;
    // The commands and the Grants depend on these fields.
    const current = found instanceof Error ? undefined : found.device;
    const { generation, reason, sale, lock, signer } = current ?? {};
    const key = JSON.stringify([generation, reason, sale, lock, signer]);
    if (key !== shown) replace(details, current ? detailPanels(current, trust, query) : []);
    shown = key;
    if (found instanceof Error) return;
    // The name needs a second proof, for which the state does not wait.
    const name = await findMaker(found, trusted).catch(() => undefined);
    if (own === newest) refresh(state, statePanel(found, maker = name));
    await readings.update(found.device);
  };
  return often(REFRESH_MS, update);
}

/**
 * The verified device; or the statement of a node that gives proofs only for a token.
 * @param {string} address
 * @param {Promise<Trust>} trust
 * @returns {Promise<Finding>}
 */
async function find(address, trust) {
  const path = encodeURIComponent(address);
  const stated = json(`/v1/devices/${path}`).catch(() => ({}));
  let verdict;
  try {
    verdict = await verifyState(trust, `device/${path}`);
  } catch (error) {
    if (!isDenied(error)) throw error;
    return { device: await json(`/v1/devices/${path}`) };
  }
  const state = verdict.proven;
  if (!state) throw new Error(verdict.refused);
  const device = state.devices.find((one) => one.address === address);
  if (!device) throw new Error("the node sent the proof of another device");
  const { name, signer } = await stated;
  return { device: { ...device, name, signer }, state };
}

/**
 * The name in a proven role `manufacturer/NAME` from the organisation of the network.
 * @param {Finding} finding
 * @param {Promise<Trust>} trust
 */
async function findMaker({ device: { origin }, state }, trust) {
  const members = state?.members;
  if (!origin || !members) return undefined;
  const { grants } = await listGrants("receiver", origin.manufacturer);
  const role = grants.find(({ giver, scope, actions }) =>
    giver === members && actions.includes("member") && scope.startsWith(ROLE_PREFIX));
  const { proven } = role ? await verifyState(trust, `grant/${role.id}`) : {};
  if (!proven || Date.now() - proven.time > FRESH_MS) return undefined;
  return proven.memberships.find(({ organisation, member, role }) => organisation === members
    && member === origin.manufacturer && role.startsWith(ROLE_PREFIX))
    ?.role.slice(ROLE_PREFIX.length);
}

/** @param {Error} error */
function failure(error) {
  const isUnknown = error instanceof Trouble && [400, 404].includes(error.status);
  return [el("h1", {}, "Device"), isUnknown ? empty("No device", error.message)
    : el("div", { class: "verdict bad", role: "alert" },
      el("h3", {}, "✗ The state is not verified"),
      el("p", {}, `Cause: ${error.message}`),
      el("p", {}, "The page tries again. If the error stays, open the page at another node."))];
}

/**
 * @param {Finding} finding
 * @param {string} [maker]
 */
function statePanel({ device, state }, maker) {
  const { address, owner, generation, since, key, origin, sale, lock, signer } = device;
  return panel("State", null, el("div", { class: "inside" }, facts([
    origin && ["Model", origin.model],
    ["Made by", origin ? [maker ? `${maker}, ` : "", accountLink(origin.manufacturer)] : "unknown",
      origin && (maker ? "The organisation of this network confirms the name."
      : "No name is confirmed. Any account can publish a batch of any model.")],
    origin && ["Batch of", moment(origin.made)],
    ["Owner", accountLink(owner), `Owner number ${generation}, since ${moment(since)}`],
    ["Sale", sale ? [`${BigInt(sale.price).toLocaleString("en-US")} base units, for `,
      sale.buyer ? accountLink(sale.buyer) : "anyone", `, until ${moment(sale.expiry)}`]
      : "not for sale"],
    lock && ["Locked by", ["agreement ", agreementLink(lock)],
      "The owner cannot sell or retire the device until the agreement ends."],
    signer && signer !== address && ["Gateway", accountLink(signer),
      "Signs the readings. The owner states name and gateway; the proof covers neither."],
    ["Account", accountLink(address)],
    ["Key", key ? el("code", { title: key }, short(key)) : "none"],
    state && ["Proof", ["commit ", commitLink(state.commit), ", ", epochLink(state.epoch)]],
    state && ["Genesis", el("code", {}, state.genesis), state.label],
  ])));
}

/** @param {Finding} finding */
const title = ({ device, state }) => el("div", { class: "stack checked" },
  el("div", { class: "title" }, el("h1", {}, deviceName(device)), deviceState(device)),
  verification(state));

/** @param {State} [state] */
function verification(state) {
  if (!state) {
    return el("p", { class: "notice bad" }, "Not verified: this node gives proofs only for a token"
      + " that opens all content. ", el("a", { href: "#/" }, "Sign in"), ", and return here.");
  }
  return freshness(state.time, "device");
}

/**
 * @param {Device} device
 * @param {() => Promise<Trust>} trust
 * @param {URLSearchParams} query
 */
const detailPanels = (device, trust, query) => [
  lazyPanel("Agreements", () => agreementsOn(device)),
  el("div", { class: "columns" }, commandPanel(device), labelPanel(device.address)),
  lazyPanel("History", () => history(device.address)),
  grantPanels(device, trust),
  receiptPanel(device, query.get("gateway") ?? ""),
].flat();

/** @param {string} address */
async function history(address) {
  const rows = [];
  for (let after = "0"; rows.length < HISTORY_MAX;) {
    const page = await json(`/v1/devices/${address}/history?after=${after}&limit=${HISTORY_PAGE}`);
    for (const { time, content, issuer, id } of page.changes) {
      const change = content.summary.replace(` ${address}`, "");
      rows.push([change, moment(time), accountLink(issuer), txLink(id)]);
    }
    if (page.next === after) break;
    after = page.next;
  }
  if (!rows.length) return empty("No changes", "This node has pruned the history of the device.");
  const columns = [["Change", "wide"], ["Time", ""], ["By", ""], ["Transaction", ""]];
  return [table("History", columns, rows.reverse()), rows.length >= HISTORY_MAX
    && el("p", { class: "notice" }, "Newer changes are missing; use `weft device history`.")];
}
