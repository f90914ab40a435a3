// Links from the market page into the explorer. A shop has no explorer, and shows them as text.

import { el } from "../shared/dom.js";
import { host } from "../shared/host.js";
import * as words from "../shared/words.js";

/** @param {HTMLElement} link */
const unlessShop = (link) => (host !== "shop" ? link
  : el("span", { class: link.className, title: link.title }, [...link.childNodes]));

/** @param {string} address */
export const accountLink = (address) => unlessShop(words.accountLink(address));

/** @param {string} id */
export const bodyLink = (id) => unlessShop(words.bodyLink(id));

/** @type {(name: string, issuer?: string | null) => HTMLElement} */
export const streamLink = (name, issuer) => unlessShop(words.streamLink(name, issuer));
