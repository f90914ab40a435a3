// Currency: the name and the value that a node states for the base unit, and who sells it.

import { RefusedError } from "../errors.js";
import type { Nodes } from "../nodes.js";

/** The name of the base unit and how to get it, as far as the node's operator states them. */
export interface Currency {
  name?: string;
  howToGet?: string;
  /** Value of one base unit in real money, such as `"0.0001 EUR"`. */
  value?: string;
  /** Name, account and contact of the shop that sells base units as prepaid credit. */
  seller?: string;
  account?: string;
  contact?: string;
  /** URL of a page that sells base units. Replace `{address}` by the address of the buyer. */
  topUp?: string;
}

interface StatedCurrency extends Pick<Currency, "value" | "seller" | "account" | "contact"> {
  name: string | null;
  how_to_get: string | null;
  top_up?: string;
}

/** The way in which `address` gets base units, as the next step of an error. */
export function fundingAdvice({ seller, account, contact, topUp }: Currency, address: string) {
  if (account === address) return "fund the account";
  if (topUp) return `buy prepaid credit at ${topUp.replaceAll("{address}", address)}`;
  if (!seller) return "fund the account";
  const way = contact ? ` (${JSON.stringify(contact)})` : "";
  return `ask the seller ${JSON.stringify(seller)}${way} for prepaid credit on ${address}`;
}

export async function fetchCurrency(nodes: Nodes, signal?: AbortSignal): Promise<Currency> {
  try {
    const request = { path: "/v1/market/currency", signal };
    const { name, how_to_get: howToGet, top_up: topUp, ...shop } =
      await nodes.json<StatedCurrency>(request);
    const texts = { name: name ?? undefined, howToGet: howToGet ?? undefined };
    return { ...shop, ...texts, ...(topUp && { topUp }) };
  } catch (error) {
    // The currency only adds to texts for people, so a refusal ends no call.
    if (error instanceof RefusedError) return {};
    throw error;
  }
}
