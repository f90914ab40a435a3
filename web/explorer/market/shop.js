// The shop behind the market page: who sells, what its credit is worth, and how to get some.

import { currencyName, howToGet, shop } from "./currency.js";
import { el } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";

/** @param {string} contact */
export function contactLink(contact) {
  const isMail = /^[\w.+-]+@[\w.-]+$/.test(contact);
  if (!isMail && !/^https?:\/\/\S+$/.test(contact)) return untrusted(contact);
  return el("a", { href: isMail ? `mailto:${contact}` : contact, rel: "noreferrer" },
    untrusted(contact));
}

export const shopNote = () => (shop.seller || shop.value) && el("p", { class: "note shop" },
  shop.seller && ["You pay with prepaid credit from ", el("b", {}, untrusted(shop.seller)),
    ", which is valid only in this shop's network. "],
  shop.value && ["One unit costs ", untrusted(shop.value), ". "],
  shop.contact && ["Contact: ", contactLink(shop.contact)]);

/**
 * The ways in which the visitor with `address` gets credit.
 * @param {string} address
 */
export function topUp(address) {
  const link = shop.top_up?.replaceAll("{address}", address);
  return [
    link && el("div", {}, el("a",
      { class: "button main", href: link, target: "_blank", rel: "noreferrer" }, "Top up")),
    howToGet && el("p", { class: "note" }, `How to get ${currencyName}: `, untrusted(howToGet)),
    !link && !howToGet && shop.seller && el("p", { class: "note" }, "To top up, give ",
      untrusted(shop.seller), shop.contact && [" (", contactLink(shop.contact), ")"],
      " the address below."),
  ];
}
