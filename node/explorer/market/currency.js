// Amounts and prices in plain words, with the name that the node states for the base unit.

import { json } from "../shared/node.js";
import { amount } from "../shared/words.js";

const UNNAMED = "base units";

export let currencyName = UNNAMED;
/** @type {string | null} */
export let howToGet = null;
/**
 * The shop that sells base units as prepaid credit, as far as the node states one.
 * @type {{seller?: string, account?: string, contact?: string, value?: string, top_up?: string}}
 */
export let shop = {};

/** Asks the node. Each view of the market does so first. */
export async function loadCurrency() {
  const stated = await json("/v1/market/currency").catch(() => ({}));
  currencyName = stated.name ?? UNNAMED;
  howToGet = stated.how_to_get ?? null;
  shop = stated;
}

/** @param {bigint | number | string} units */
export function money(units) {
  if (BigInt(units) === 1n && currencyName === UNNAMED) return "1 base unit";
  return `${amount(units)} ${currencyName}`;
}
