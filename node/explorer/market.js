// What is for sale: the offers that this node's ledger has.

import { el, empty, panel, replace, table } from "./dom.js";
import { growingTable, loadList } from "./lists.js";
import { json, Trouble } from "./node.js";
import { accountLink, bodyLink, pill, relativeTime, streamLink, untrusted, whole }
  from "./words.js";

/** Shows all offers, or the offer `id`. */
export async function market(main, id) {
  const offer = id && await json(`/v1/market/offers/${encodeURIComponent(id)}`);
  const named = offer ? offer.id : "OFFER";
  const list = el("div", {});
  replace(
    main,
    el("div", { class: "title" }, el("h1", {}, "Market"), el("p", { class: "lead" },
      "Data streams for sale, paid per reading.")),
    panel("Offers", null, list),
    Boolean(offer?.description) && panel("Description", "written by the seller",
      el("p", { class: "inside note" }, untrusted(offer.description))),
    el("p", { class: "note" }, "Buy a stream: ",
      el("code", {}, `weft market buy ${named} --max 1000`),
      !id && ", where OFFER is the id in the last column", ". Most sellers offer free samples: ",
      el("code", {}, `weft market sample ${named}`), "."),
  );
  replace(list, offer ? offerTable([offer]) : await offers());
}

async function offers() {
  let page;
  try {
    page = await loadList("/v1/market/offers", "offers");
  } catch (trouble) {
    if (!(trouble instanceof Trouble) || trouble.status !== 404) throw trouble;
    return empty("No market", "The nodes of this network do not support offers yet.");
  }
  if (!page.items.length) {
    return empty("No offers", "Sell a stream with ",
      el("code", {}, "weft market sell STREAM --price 1 --per reading"));
  }
  return growingTable(page.items, offerTable);
}

function offerTable(list) {
  return table("Offers", [["Title", "wide"], ["State", ""], ["Price", ""], ["Sample", "number"],
    ["Seller", ""], ["Ends", ""], ["Offer", ""]], list.map((offer) => [
    [offer.title !== offer.stream && el("div", {}, offer.title),
      streamLink(offer.stream, offer.source)],
    sellerState(offer), price(offer), sample(offer), accountLink(offer.seller),
    relativeTime(offer.expiry), bodyLink(offer.id)]));
}

/** An offer stays on the ledger when its seller stops, so the node asks the seller. */
function sellerState({ id, addresses }) {
  const state = el("span", {}, pill("", "asking the seller …"));
  const at = addresses.join(", ");
  json(`/v1/market/offers/${id}/seller`).then(({ reachable }) => {
    if (reachable === null) throw new Error(`This node made no test of ${at}`);
    replace(state, reachable ? pill("good", "seller online")
      : pill("warn", "seller offline", `No seller answered this node at ${at}`));
  }).catch((error) => replace(state, pill("", "not tested", error.message)));
  return state;
}

export const price = (offer) => `${BigInt(offer.price).toLocaleString("en-US")} per ${offer.unit}`;

const sample = ({ sample_readings }) =>
  sample_readings ? `${whole(sample_readings)} readings` : "none";
