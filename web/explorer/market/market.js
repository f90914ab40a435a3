// What is for sale: the offers that this node's ledger has.

import { billView } from "./bill.js";
import { loadCurrency } from "./currency.js";
import { offerView } from "./offer.js";
import { offersView } from "./offers.js";

/** Shows the offers that `query` selects, the offer `id`, or the visitor's bill. */
export async function market(main, id, query) {
  await loadCurrency();
  if (id === "bill") return billView(main);
  return id ? offerView(main, id) : offersView(main, query);
}
