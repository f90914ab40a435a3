// Search among the offers, and their cards with sample, freshness and price.

import { KEY_ITEM, buyer, library, sentence, visitor } from "./buyer.js";
import { money } from "./currency.js";
import { el, empty, replace } from "../shared/dom.js";
import { json } from "../shared/node.js";
import { sparkline } from "../charts/sparkline.js";
import { host } from "../shared/host.js";
import { readerToken } from "../shared/token.js";
import { accountLink } from "./links.js";
import { shopNote } from "./shop.js";
import { pill, relativeTime, span, unitName, untrusted } from "../shared/words.js";

/** @typedef {import("../../../client/js/src/market/types.js").ListedOffer} Offer */

/** Cards per request. The browser asks the seller of each one for its sample. */
const PAGE = 12;

/** Further requests for an incomplete sample, and the pause between them. */
const [RETRIES, RETRY_MS] = [6, 5000];

/** Name, label and example of each parameter of a search. */
const INPUTS = [
  ["q", "Words", "temperature"],
  ["unit", "Unit", "°C"],
  ["near", "Near (latitude, longitude, km)", "52.5, 13.4, 50"],
];

/**
 * @param {HTMLElement} main
 * @param {URLSearchParams} query
 */
export async function offersView(main, query) {
  const cards = el("ul", { class: "offers", "aria-label": "Offers" });
  const more = el("button", { class: "button", type: "button", hidden: true }, "Show more");
  const rest = el("div", {}, more);
  replace(main,
    el("div", { class: "title" }, el("h1", {}, "Market"),
      el("p", { class: "lead" }, "Data streams for sale, paid per reading."),
      el("a", { href: "#/market/bill" }, "Your bill and key")),
    shopNote(), searchForm(query), ownOffers(), cards, rest);
  const wanted = INPUTS.flatMap(([name]) => (query.get(name) ? [[name, query.get(name)]] : []));
  const search = { ...Object.fromEntries(wanted), activity: "1", limit: String(PAGE) };
  let after = "0";
  const load = async () => {
    more.hidden = true;
    // A page of a search can be empty before the end.
    for (let count = 0; count < PAGE;) {
      const page = await json(`/v1/market/offers?${new URLSearchParams({ ...search, after })}`);
      cards.append(...page.offers.map(card));
      if (page.next === after) return cards.hasChildNodes() || replace(rest, none(wanted.length));
      [count, after] = [count + page.offers.length, page.next];
    }
    more.hidden = false;
  };
  const show = () => load().catch((error) => replace(rest, empty("No offers", sentence(error))));
  more.addEventListener("click", show);
  await show();
}

/** Links to the purchases of this browser, because no search finds an offer that has ended. */
function ownOffers() {
  const element = el("p", { class: "note own", hidden: true });
  const show = async () => {
    if (!localStorage.getItem(KEY_ITEM)) return;
    const stored = await (await library()).storedOffers(await (await buyer()).address());
    const links = stored.flatMap(({ offer, stream }, at) =>
      [at > 0 && ", ", el("a", { href: `#/market/${offer}` }, untrusted(stream))]);
    replace(element, "Readings and deposits in this browser: ", links);
    element.hidden = stored.length === 0;
  };
  // A browser without a store has bought nothing.
  show().catch(() => undefined);
  return element;
}

/** @param {number} conditions */
const none = (conditions) => (conditions
  ? empty("No offers match", "Omit a word, or widen the area.")
  : empty("No offers", host === "shop" ? "This site sells nothing at present."
    : ["Sell a stream with ", el("code", {}, "weft market sell STREAM --price 1")]));

/** @param {URLSearchParams} query */
function searchForm(query) {
  const inputs = INPUTS.map(([name, , placeholder]) =>
    el("input", { name, type: "search", placeholder, value: query.get(name) }));
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const given = inputs.flatMap(({ name, value }) => (value.trim() ? [[name, value]] : []));
    location.hash = `#/market?${new URLSearchParams(given)}`;
  };
  return el("form", { class: "controls find", role: "search", "aria-label": "Offers", onsubmit },
    INPUTS.map(([, label], index) => el("label", {}, label, inputs[index])),
    el("button", { class: "button main" }, "Search"));
}

/** @param {Offer} offer */
function card(offer) {
  const [claimed, sample] = [claims(offer), sampleOf(offer)];
  return el("li", { class: "panel offer" },
    el("h2", {}, el("a", { href: `#/market/${offer.id}` }, untrusted(offer.title))),
    offer.title !== offer.stream && el("p", { class: "note" }, untrusted(offer.stream)),
    sample,
    el("p", {}, el("b", {}, price(offer)), perDay(offer) && ` · ${perDay(offer)}`),
    el("p", { class: "row" }, sellerState(offer), freshness(offer)),
    claimed && el("p", { class: "note" }, "The seller claims: ", untrusted(claimed)),
    el("p", { class: "note" }, "Seller ", sellerName(offer), accountLink(offer.seller)));
}

/**
 * The chart of the free sample, which the browser verifies against the ledger.
 * @param {Offer} offer
 */
export function sampleOf({ id, sample_readings: count }) {
  const element = el("div", { class: "sample" });
  const note = (/** @type {string} */ text, title = "") =>
    replace(element, el("p", { class: "note", title }, text));
  let tries = RETRIES;
  note(count ? "Loading the sample …" : "This offer has no free sample.");
  const load = async () => {
    const readings = await (await visitor()).sample(id);
    if (readings.length) replace(element, sparkline(readings, "Sample"));
    else note("No sample yet.");
    // The sample of a new stream grows.
    if (readings.length < count && tries-- > 0) setTimeout(show, RETRY_MS, true);
  };
  const show = (isRetry = false) => (!isRetry || element.isConnected) && load().catch((error) =>
    note("This browser cannot get the sample from the seller.", sentence(error)));
  if (count) show();
  return element;
}

/**
 * An offer stays on the ledger when its seller stops, so the node asks the seller.
 * @param {Offer} offer
 */
export function sellerState({ id, addresses }) {
  // A site makes this test for no buyer.
  if (host === "shop" || (host === "site" && !readerToken())) return null;
  const state = el("span", {}, pill("", "asking the seller …", undefined));
  const at = addresses.join(", ");
  json(`/v1/market/offers/${id}/seller`).then(({ reachable }) => {
    if (reachable === null) throw new Error(`This node made no test of ${at}`);
    replace(state, reachable ? pill("good", "seller online", undefined)
      : pill("warn", "seller offline", `No seller answered this node at ${at}`));
  }).catch((error) => replace(state, pill("", "not tested", error.message)));
  return state;
}

/** @param {Offer} offer */
export const freshness = ({ activity }) => el("span", { class: "note", title: "From the ledger" },
  activity ? ["Newest reading: ", relativeTime(activity.last_reading),
    "; newest batch: ", relativeTime(activity.committed)]
    : "This node does not show the newest batch");

/** @param {Offer} offer */
export const sellerName = ({ shop }) => shop?.seller && [untrusted(shop.seller), " "];

/** @type {(units: string | number, real?: string | null) => string} */
const withReal = (units, real) => (real ? `${money(units)} (${real})` : money(units));

/** @param {Offer} offer */
export const price = (offer) =>
  `${withReal(offer.price, offer.shop?.price)} per ${unitName(offer.unit)}`;

/** @param {Offer} offer */
export const perDay = ({ activity, shop }) => (activity?.price_per_day
  ? `about ${withReal(Math.ceil(activity.price_per_day), shop?.price_per_day)} per day` : null);

/** @param {Offer} offer */
export const fieldNames = ({ profile }) =>
  profile?.fields?.map(({ name, unit }) =>
    (unit && !name.endsWith(`(${unit})`) ? `${name} (${unit})` : name)).join(", ");

/** @param {Offer} offer */
function claims(offer) {
  const { interval_ms: interval, place, licence } = offer.profile ?? {};
  const parts = [fieldNames(offer), interval && `every ${span(interval)}`,
    place && `at ${place.lat}, ${place.lon}`, licence];
  return parts.filter(Boolean).join("; ") || null;
}
