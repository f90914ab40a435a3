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

/**
 * As `money`, with the exact real value if the shop states one.
 * @param {bigint} units
 */
export function moneyWithValue(units) {
  const [, whole, fraction = "", code] = /^(\d+)(?:\.(\d+))? (.+)$/.exec(shop.value ?? "") ?? [];
  if (!whole) return money(units);
  const digits = String(BigInt(whole + fraction) * units).padStart(fraction.length + 1, "0");
  const point = digits.length - fraction.length;
  const decimals = digits.slice(point).replace(/0+$/, "");
  const value = digits.slice(0, point) + (decimals && `.${decimals.padEnd(2, "0")}`);
  return `${money(units)} (${value} ${code})`;
}
