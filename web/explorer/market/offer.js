// Page of one offer: its terms, the seller's claims, its sample, and the purchase.

import { buyer, sentence } from "./buyer.js";
import { el, empty, facts, panel, replace } from "../shared/dom.js";
import { nameForm } from "../shared/names.js";
import { at, json } from "../shared/node.js";
import {
  fieldNames, freshness, perDay, price, sampleOf, sellerName, sellerState,
} from "./offers.js";
import { purchasePanel } from "./purchase.js";
import { contactLink, shopNote } from "./shop.js";
import { rememberOffer, unlistedNotice } from "./successor.js";
import { isCustomer, walletPanel } from "./wallet.js";
import { accountLink, bodyLink, streamLink } from "./links.js";
import { moment, relativeTime, span, untrusted } from "../shared/words.js";

/** @typedef {import("./offers.js").Offer} Offer */

/**
 * Shows the view, and returns how to end its purchase.
 * @param {HTMLElement} main
 * @param {string} id
 */
export async function offerView(main, id) {
  /** @type {Offer | undefined} */
  const offer = await json(`/v1/market/offers/${encodeURIComponent(id)}?activity=1`)
    .catch((error) => {
      // This browser can still have readings and a deposit of an ended offer.
      if (error.status !== 404 || !/^[0-9a-f]{64}$/.test(id)) throw error;
    });
  if (offer) rememberOffer(offer);
  const trade = el("div", { class: "columns trade" });
  replace(main,
    el("div", { class: "title" }, el("h1", {}, offer ? untrusted(offer.title) : "No offer"),
      offer && sellerState(offer), el("a", { href: "#/market" }, "All offers"),
      el("a", { href: "#/market/bill" }, "Your bill")),
    !offer && el("p", { class: "notice" }, unlistedNotice(id)),
    shopNote(), trade,
    offer && el("div", { class: "columns" }, termsPanel(offer), claimsPanel(offer)),
    offer && el("p", { class: "note" }, "Buy with your own key: ",
      el("code", {}, `weft market buy ${offer.id} --max 1000`,
        isCustomer() && ` --node ${at("/.")}`),
      ". Add ", el("code", {}, "--since 7d --csv week.csv"), " for stored readings."));
  try {
    const client = await buyer();
    const wallet = await walletPanel(client);
    const purchase = await purchasePanel(client, offer?.id ?? id, offer, wallet.update);
    replace(trade, purchase.element, wallet.element);
    return () => [purchase, wallet].forEach(({ end }) => end());
  } catch (error) {
    return replace(trade, empty("This browser cannot buy", sentence(error)));
  }
}

/** @param {Offer} offer */
const termsPanel = (offer) => panel("Terms and sample",
  offer.shop ? "from the ledger; names and real prices from the shop" : "from the ledger",
  el("div", { class: "inside" }, sampleOf(offer), facts([
    ["Price", price(offer), perDay(offer)],
    ["Freshness", freshness(offer)],
    ["Stream", streamLink(offer.stream, offer.source)],
    ["Seller", sellerOf(offer)],
    signerOf(offer),
    ...(offer.shop?.contact ? [["Contact", contactLink(offer.shop.contact)]] : []),
    ["Ends", relativeTime(offer.expiry), "A running seller renews its offer."],
    ["Offer", bodyLink(offer.id)],
  ])));

/** @param {Offer} offer */
function signerOf({ profile, manufacturer }) {
  if (!profile?.sensor) return ["Signed by", "the seller", "No sensor signs these readings."];
  const { address, partial } = profile.sensor;
  const voucher = manufacturer
    ? ["The manufacturer ", accountLink(manufacturer)] : "No manufacturer";
  return ["Signed by", el("span", {}, "the sensor ", accountLink(address)), el("span", {},
    partial ? "It signs some of the readings." : "It signs each reading.",
    " This page verifies that. ", voucher,
    " vouches for the key. Signatures do not prove that no reading is left out.")];
}

/**
 * The ledger has no names. A shop states its own, and the visitor can name each other seller.
 * @param {Offer} offer
 */
function sellerOf(offer) {
  const { seller } = offer;
  if (offer.shop?.seller) return el("span", {}, sellerName(offer), accountLink(seller));
  const link = el("span", {}, accountLink(seller));
  return el("div", { class: "row" }, link, el("details", {}, el("summary", {}, "Name this seller"),
    nameForm(seller, () => replace(link, accountLink(seller)))));
}

/** @param {Offer} offer */
function claimsPanel(offer) {
  const { interval_ms: interval, since, place, licence } = offer.profile ?? {};
  const text = (/** @type {string | undefined} */ given) => (given ? untrusted(given) : undefined);
  const entries = [
    ["Description", text(offer.description)],
    ["Fields", text(fieldNames(offer))],
    ["Rate", interval && `a reading every ${span(interval)}`],
    ["Stored since", since && moment(since, { withDay: true })],
    ["Place", place && `${place.lat}, ${place.lon}`],
    ["Licence", text(licence)],
  ].filter(([, value]) => value);
  return panel("About the data", "claimed by the seller, not checked", entries.length
    ? el("div", { class: "inside" }, facts(entries))
    : empty("No description", "The seller states nothing about this stream."));
}
