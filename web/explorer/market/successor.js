// Notice for an offer that is not listed, with a link to the seller's current offer of its stream.

import { el, replace } from "../shared/dom.js";
import { body, json } from "../shared/node.js";
import { price } from "./offers.js";

/** @param {string} id */
const itemOf = (id) => `weft.market.offer.${id}`;

/**
 * Keeps stream and seller for this tab, because a node may not show the body of an ended offer.
 * @param {import("./offers.js").Offer} offer
 */
export function rememberOffer({ id, stream, seller }) {
  try {
    sessionStorage.setItem(itemOf(id), JSON.stringify({ stream, seller }));
  } catch {
    // The notice then depends on the node.
  }
}

/** @param {string} id */
async function originOf(id) {
  const kept = sessionStorage.getItem(itemOf(id));
  if (kept) return JSON.parse(kept);
  const { content, issuer, authentic } = await body(id);
  const isOffer = authentic && ["offer", "described_offer"].includes(content.kind);
  return isOffer ? { stream: content.stream, seller: issuer } : undefined;
}

/**
 * Any account can offer any stream name, so only an offer of the same seller counts.
 * @param {string} id
 */
async function findSuccessor(id) {
  const origin = await originOf(id);
  if (!origin) return undefined;
  const query = new URLSearchParams({ ...origin, limit: "1000" });
  const { offers: [offer] } = await json(`/v1/market/offers?${query}`);
  return offer?.id === id ? undefined : offer;
}

/**
 * Returns the notice at once; the link to a successor follows when the node has answered.
 * @param {string} id
 */
export function unlistedNotice(id) {
  const notice = el("span", {}, "This offer is not on the market. It may have ended. ",
    el("a", { href: "#/market" }, "Search the market"));
  findSuccessor(id).catch(() => undefined).then((offer) => {
    if (!offer) return;
    replace(notice, `This offer has ended. The seller now asks ${price(offer)}. `,
      el("a", { href: `#/market/${offer.id}` }, "Open the new offer"));
  });
  return notice;
}
