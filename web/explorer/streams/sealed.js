// Notice for sealed readings, with a link to the offer of their issuer.

import { el } from "../shared/dom.js";
import { json } from "../shared/node.js";
import { price } from "../market/offers.js";

/**
 * Returns the notice at once; the link follows when the node has answered.
 * @param {string} stream
 * @param {string} seller any account can offer any stream name, so only the issuer's offer counts
 */
export function sealedNotice(stream, seller) {
  const notice = el("p", { class: "notice" },
    "These readings are sealed: the ledger stores only their digests. ");
  json(`/v1/market/offers?${new URLSearchParams({ stream, seller, limit: "1000" })}`).then(
    ({ offers: [offer] }) => notice.append(offer
      ? el("a", { href: `#/market/${offer.id}` }, `Offer: ${offer.title}, ${price(offer)}`)
      : "The issuer has no current offer for this stream."),
    (error) => notice.append(`Cannot load the offer: ${error.message}`),
  );
  return notice;
}
