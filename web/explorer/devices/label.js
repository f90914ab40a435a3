// Label of a device as text and QR code, and the commands that act on the device.
//
// The page holds no keys, so each action is a command for `weft`.

import { choice, el, panel, replace, svg } from "../shared/dom.js";
import { explorerPath } from "../shared/host.js";
import { at } from "../shared/node.js";
import { fill } from "../shared/section.js";
import { verifier } from "../verify/verifier.js";

/** @import { Device } from "../verify/verifier.js" */

/** Light modules around a QR code, as ISO/IEC 18004 requires. */
const QUIET_ZONE = 4;

/** @param {string} address */
export function labelPanel(address) {
  const url = new URL(`${explorerPath()}#/device/${address}`, document.baseURI).href;
  const code = el("div", {});
  fill(code, async () => drawCode((await verifier()).call("weft_qr", [url])));
  return panel("Label", null, el("div", { class: "inside" },
    el("div", { class: "label" }, code, el("code", {}, url)),
    el("p", { class: "note" }, "A label contains no secret, and anyone can copy a label."),
    el("div", {}, el("button", { class: "button", type: "button", onclick: () => print() },
      "Print label"))));
}

/** @param {string[] | null} rows texts of `0` and `1` */
export function drawCode(rows) {
  if (!rows) throw new Error("The URL is too long for a QR code.");
  const size = rows.length + 2 * QUIET_ZONE;
  const runs = rows.flatMap((row, y) => [...row.matchAll(/1+/g)].map(({ index, 0: run }) =>
    `M${index + QUIET_ZONE} ${y + QUIET_ZONE}h${run.length}v1h-${run.length}z`));
  return svg("svg", { viewBox: `0 0 ${size} ${size}`, role: "img", "aria-label": "QR code" },
    svg("path", { d: runs.join("") }));
}

/**
 * A command for the node of this page.
 * @param {string} words
 */
export const command = (words) => el("pre", {}, `weft ${words} --node ${at("/").slice(0, -1)}`);

/**
 * The actions that fit the state: the role that may act, and the command.
 * @param {Device} device
 * @returns {Record<string, [string, string]>}
 */
function actions({ address, enabled, reason, sale, lock }) {
  const manager = "The owner, or an account with a Grant to manage and --grant ID";
  const needsKey = ["stolen", "compromised", "sold"].includes(reason ?? "");
  return {
    "Request access": ["Any account",
      `grant request ${address} --read '*' --since now --purpose service --until 30d`],
    ...sale && { Buy: [sale.buyer ? "The named buyer" : "Any account",
      `device buy ${address} --max ${sale.price} --new-key device.key`] },
    ...enabled && { Disable: [manager, `device off ${address} --reason maintenance`] },
    ...!enabled && !needsKey && { Enable: [manager, `device on ${address}`] },
    "Replace key": [manager, `device key ${address} --to device.key`],
    Share: ["The owner", `grant create ${address} --to ADDRESS --read '*' --since now --until 30d`],
    ...sale && { "End sale": ["The owner", `device sell ${address} --cancel`] },
    ...!sale && !lock && { Sell: ["The owner", `device sell ${address} --price AMOUNT`] },
    ...!lock && { Retire: ["The owner", `device retire ${address}`] },
  };
}

/** @param {Device} device */
export function commandPanel(device) {
  const all = actions(device);
  const shown = el("div", { class: "message", "aria-live": "polite" });
  /** @param {string} name */
  const choose = (name) => replace(shown, command(all[name][1]),
    el("p", { class: "note" }, `${all[name][0]}. Select the account with --key FILE.`));
  const names = Object.keys(all);
  choose(names[0]);
  return panel("Actions", "this page holds no keys", el("div", { class: "inside" },
    el("div", {}, choice("Action", names, names[0], choose)), shown));
}
