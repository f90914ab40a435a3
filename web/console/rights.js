// Rights of a device: the earlier sales, tokens and shares that leave it out, or reach it.

import { untrusted } from "../shared/words.js";
import { devicePath, post } from "./api.js";
import { button, confirm, item, list } from "./forms.js";
import { hasRole } from "./session.js";
import { capitalized } from "./wording.js";

/** @typedef {{kind: string, name: string, text: string, withheld: boolean}} Right */
/** @typedef {{added: number, rights: Right[]}} Rights */

/** @param {string} name */
export const rightsPath = (name) => `${devicePath(name)}/rights`;

/** @type {(name: string, all: Rights) => HTMLElement} */
export const rightList = (name, { added, rights }) => list(rights.map((right) => {
  const include = () => confirm("Include this device?",
    `Its stored and later readings are then open to ${right.text}.`, "Include device",
    () => post(rightsPath(name), { added, rights: [right] }));
  const effect = right.kind === "alarm" ? "Watches this device, and reports its values"
    : "Applies to this device";
  return item(untrusted(capitalized(right.text)),
    [right.withheld ? "Leaves this device out, because the device is newer" : effect],
    right.withheld && hasRole("owner") && button("Include", include, "small"));
}), "No sale, reader token, share or alarm reaches this device.");
